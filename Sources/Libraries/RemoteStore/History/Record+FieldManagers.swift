extension StorageClient.Record {
    /// The field managers that changed the object last. There are several if they did so in the same second, as two
    /// controllers do that fight over it.
    package var latestFieldManagers: [String] {
        let entries = FieldManager.all(in: value)
        let latest = entries.map(\.seconds).max()
        return Set(entries.filter { $0.seconds == latest }.map(\.name)).sorted()
    }
}
