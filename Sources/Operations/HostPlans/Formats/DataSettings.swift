import MartletPrimitives

/// The settings of k3s that the stored data depends on. The Secrets need their encryption, and the Services and Nodes
/// contain addresses and ports of the networks.
extension SharedSettings {
    package static let encryptionKeys = [encryption, encryptionFile]
    static let networkKeys = [
        "cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "service-node-port-range", "flannel-backend",
    ]
    static let dataKeys = encryptionKeys + networkKeys

    /// The value that k3s uses, which may be its default; empty for an argument that is not set.
    func effectiveValue(_ key: String) -> String {
        guard key == "cluster-dns", entries[key] == nil else { return value(key) }

        // By default, the DNS server has the tenth address of the Services' network.
        let network = value("service-cidr").prefix(beforeByte: "/")
        return network.hasSuffix(".0") ? network.dropLast() + "10" : ""
    }

    /// Returns texts such as "service-cidr was 10.96.0.0/16, and is now 10.43.0.0/16".
    package func describeChanges(from oldValues: [String: String]) -> [String] {
        func text(_ value: String) -> String { value.isEmpty ? "not set" : value }
        return oldValues.sorted { $0.key < $1.key }.map { key, oldValue in
            "\(key) was \(text(oldValue)), and is now \(text(effectiveValue(key)))"
        }
    }

    /// Returns whether these settings suit data that was written with the old value. Encryption may be turned on, and
    /// its keys may move to another file.
    func suits(_ key: String, oldValue: String) -> Bool {
        switch key {
        case Self.encryption: oldValue == "false" || value(key) == "true"
        case Self.encryptionFile: oldValue.isEmpty || !value(key).isEmpty
        default: effectiveValue(key) == oldValue
        }
    }

    /// The values of the older settings that these settings do not suit.
    func lostValues(of older: SharedSettings) -> [String: String] {
        var lost: [String: String] = [:]
        for key in Self.dataKeys where entries[key] != older.entries[key] {
            let oldValue = older.effectiveValue(key)
            if !suits(key, oldValue: oldValue) { lost[key] = oldValue }
        }
        return lost
    }
}

extension ServerRecord {
    /// The limit for `earlierKeyFiles`. A usual file has 300 bytes.
    static let earlierKeyBytesMax = 32 << 10

    /// The API server's `encryption-provider-config`, if the user provides it.
    package var keyFile: File? {
        let path = shared.entries[SharedSettings.encryptionFile]
        return files.first { $0.path == path }
    }

    /// Returns the old values that the data depends on, and that these settings lack. After several changes of one
    /// setting, that is the value before the first change.
    package func oldValues(lackedBy settings: SharedSettings) -> [String: String] {
        var expected = shared
        expected.entries.merge(oldValues) { _, old in old }
        return settings.lostValues(of: expected)
    }

    /// Keeps the values and the Secrets' keys of the earlier record beside the new ones.
    package mutating func keepOldValues(of earlier: ServerRecord) {
        oldValues = earlier.oldValues(lackedBy: shared)

        let current = keyFile
        let known = [earlier.keyFile].compactMap { $0 } + earlier.earlierKeyFiles
        var freeBytes = Self.earlierKeyBytesMax
        earlierKeyFiles = []
        for file in known.distinct where file != current {
            let sizeBytes = file.path.utf8.count + (file.content?.count ?? 0)
            guard sizeBytes <= freeBytes else { continue }
            freeBytes -= sizeBytes
            earlierKeyFiles.append(file)
        }
    }

    /// Undoes the changes of networks that nobody has accepted. Encryption is left out, because the Secrets themselves
    /// show what they need.
    ///
    /// - Parameter handMade: The user's settings on the restored host. A new value that they repeat is deliberate.
    package mutating func revertNetworks(unlessIn handMade: SharedSettings) {
        let saved = shared
        for key in SharedSettings.networkKeys {
            guard let oldValue = oldValues[key], handMade.entries[key] != saved.effectiveValue(key) else { continue }
            settings[key] = oldValue.isEmpty ? nil : [oldValue]
        }
    }
}
