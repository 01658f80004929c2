import ResourceStore

struct Widget: ResourceObject {
    static let resource = Resource(group: "example.com", name: "widgets")

    var apiVersion = "example.com/v1"
    var kind = "Widget"
    var metadata: ObjectMetadata
    var size: Int

    init(_ name: String, namespace: String, size: Int) {
        metadata = ObjectMetadata(name: name, namespace: namespace)
        self.size = size
    }
}

func growWidget(in store: ObjectStore) async throws -> Widget {
    let widgets = store.objects(of: Widget.self)
    var widget = try await widgets.create(Widget("first", namespace: "default", size: 3))
    widget.size = 4
    // Fails with `conflict` after another write.
    try await widgets.update(widget)
    // Reads again and retries instead.
    return try await widgets.guaranteedUpdate("first", namespace: "default") { $0.size += 1 }
}
