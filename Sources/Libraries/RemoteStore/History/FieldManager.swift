/// An entry of `metadata.managedFields`: a client of an API server, and the time of its last change.
struct FieldManager: Equatable {
    let name: String
    let seconds: Int64

    private init?(name: String?, seconds: Int64?) {
        guard let name, let seconds, 0..<1 << 36 ~= seconds else { return nil }
        self.name = name
        self.seconds = seconds
    }

    /// The entries of a stored value that have a time.
    static func all(in bytes: [UInt8]) -> [FieldManager] {
        if ObjectHeader.isProtobuf(bytes) {
            // Source: `ObjectMeta` (17 managedFields) and `ManagedFieldsEntry` (1 manager, 4 time) in apimachinery.
            let metadata = ProtobufMessage(bytes: bytes[4...])[2][1]
            return metadata.all(17).compactMap { FieldManager(name: $0.text(1), seconds: $0[4].number(1)) }
        }

        let entries = (try? ObjectFormat.parse(bytes))?["metadata"]?["managedFields"]?.array ?? []
        return entries.compactMap { entry in
            FieldManager(
                name: entry["manager"]?.string, seconds: entry["time"]?.string.flatMap(ObjectHeader.seconds(parsing:)))
        }
    }

    /// The client that wrote a version; nil if the entries do not tell.
    ///
    /// A write that bypasses the API server keeps the entries, and a revert brings back older ones. So only an entry
    /// that is new, and not older than any entry of the version before, names the writer.
    static func writer(among entries: [FieldManager], after earlier: [FieldManager]) -> FieldManager? {
        let newest = (entries + earlier).map(\.seconds).max()
        let candidates = entries.filter { $0.seconds == newest && !earlier.contains($0) }
        return Set(candidates.map(\.name)).count == 1 ? candidates.first : nil
    }
}
