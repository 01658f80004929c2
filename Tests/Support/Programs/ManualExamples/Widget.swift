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
    try await widgets.create(Widget("first", namespace: "default", size: 3))

    // Keeps the stored fields that `Widget` lacks, and retries after another client's write.
    return try await widgets.patch("first", namespace: "default") { $0.size += 2 }
}
