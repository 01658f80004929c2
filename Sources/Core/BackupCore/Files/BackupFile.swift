/// A file in the listing of a location.
package struct BackupFile: Equatable, Sendable {
    /// In a directory, a file has this suffix until it is complete.
    package static let partSuffix = ".part"

    package var name: BackupName
    /// Nil if the location does not report sizes.
    package var sizeBytes: Int?
    /// True if the file is being written, or was left by an interrupted attempt.
    package var isPart = false

    package init(_ name: BackupName, sizeBytes: Int?, isPart: Bool = false) {
        self.name = name
        self.sizeBytes = sizeBytes
        self.isPart = isPart
    }

    /// Returns nil if the text is not the name of a backup.
    package init?(_ text: String, sizeBytes: Int?) {
        let isPart = text.hasSuffix(Self.partSuffix)
        guard let name = BackupName(isPart ? String(text.dropLast(Self.partSuffix.count)) : text) else { return nil }
        self.init(name, sizeBytes: sizeBytes, isPart: isPart)
    }

    /// The name at the location.
    package var text: String { isPart ? name.text + Self.partSuffix : name.text }
}

/// What was sent to a location, to compare with what it has stored.
package struct BackupReceipt: Equatable, Sendable {
    package let name: BackupName
    package let sizeBytes: Int
    package let sha256: [UInt8]

    package init(name: BackupName, sizeBytes: Int, sha256: [UInt8]) {
        self.name = name
        self.sizeBytes = sizeBytes
        self.sha256 = sha256
    }
}
