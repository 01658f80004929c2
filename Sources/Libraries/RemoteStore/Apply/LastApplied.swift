/// The manifest that was applied last, which an object keeps in an annotation for the next three-way merge.
package enum LastApplied {
    /// The annotation with a copy of the manifest. Source: kubectl.
    static let annotation = "kubectl.kubernetes.io/last-applied-configuration"
    /// The annotation with a `ManifestOutline`, for a manifest that is too large for a copy.
    static let outlineAnnotation = "martlet/last-applied-outline"
    package static let annotations = [annotation, outlineAnnotation]

    /// An API server refuses every change of an object whose annotations are larger, keys and values together.
    static let annotationBytesMax = 256 << 10
    /// The room that stays free for the annotations of controllers.
    private static let reserveBytes = 4 << 10

    static func annotationBytes(of object: Unstructured) -> Int {
        object.annotations.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
    }

    /// The object without its last-applied annotations.
    static func removed(from object: Unstructured) -> Unstructured {
        var object = object
        object.annotations = object.annotations.filter { !annotations.contains($0.key) }
        return object
    }

    /// Records the manifest in an object that has no last-applied annotation. Returns false if the object's annotations
    /// are too large even with an outline instead of a copy.
    static func record(_ manifest: JSONValue, in object: inout Unstructured) -> Bool {
        let used = annotationBytes(of: object)
        let room = annotationBytesMax - reserveBytes - used

        let copy = manifest.bytes + [0x0a]
        var key = annotation
        var bytes = copy
        if key.utf8.count + bytes.count > room {
            // If room is short, the outline may use half of the reserve, which does less harm than losing field names.
            let outline = ManifestOutline.bytes(of: manifest, bytesMax: max(room, reserveBytes / 2))
            if outline.count < copy.count {
                key = outlineAnnotation
                bytes = outline
            }
        }

        object.annotations[key] = String(decoding: bytes, as: UTF8.self)
        return used + key.utf8.count + bytes.count <= annotationBytesMax
    }

    /// The last manifest of a stored object; nil if none is recorded. `isComplete` is false if an outline has lost the
    /// names of some fields.
    static func manifest(of stored: Unstructured, wanted: JSONValue) -> (value: JSONValue, isComplete: Bool)? {
        let annotations = stored.annotations
        // kubectl and earlier releases update only the copy. If both annotations exist, the copy is therefore newer.
        if let copy = parse(annotations[annotation]) { return (copy, true) }
        guard let outline = parse(annotations[outlineAnnotation]) else { return nil }
        return ManifestOutline.restore(outline, from: [removed(from: stored).fields, wanted])
    }

    /// True if the object was applied. Some controllers copy an object's annotations to the objects that they create,
    /// so the recorded manifest must be of the object's own kind.
    static func isRecorded(in header: ObjectHeader) -> Bool {
        if let copy = header.annotations[annotation] {
            return (parse(copy)?["kind"]?.string ?? header.kind) == header.kind
        }
        return parse(header.annotations[outlineAnnotation])?["kind"]?.string == header.kind
    }

    /// Gives an object and its copy of the manifest another namespace, so that the next apply finds no change.
    static func move(_ object: inout Unstructured, to namespace: String?) {
        object.namespace = namespace
        guard let fields = parse(object.annotations[annotation])?.object else { return }

        var manifest = Unstructured(fields: fields)
        manifest.namespace = namespace
        object.annotations[annotation] = String(decoding: manifest.fields.bytes, as: UTF8.self) + "\n"
    }

    private static func parse(_ text: String?) -> JSONValue? { text.flatMap { try? JSONValue(parsing: $0.utf8) } }
}
