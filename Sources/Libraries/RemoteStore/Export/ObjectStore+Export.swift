/// Chooses the objects of an export. The default is all objects, as they are now.
public struct ExportOptions: Sendable {
    /// Only the objects in this namespace, and its Namespace if an API server stored that as protobuf.
    public var namespace: String?
    /// Only the objects that had these labels at the exported revision.
    public var selector: LabelSelector?
    /// The revision of the state to export; nil for the newest.
    public var resourceVersion: ResourceVersion?
    /// True to export also those protobuf objects that a cluster creates by itself, such as Events and the Pods of a
    /// Deployment.
    public var includesGenerated = false

    public init(namespace: String? = nil, selector: LabelSelector? = nil, resourceVersion: ResourceVersion? = nil) {
        self.namespace = namespace
        self.selector = selector
        self.resourceVersion = resourceVersion
    }
}

/// The result of an export.
public struct ExportReport: Sendable {
    /// The revision at which all objects were read.
    public let resourceVersion: ResourceVersion
    /// The number of files that were written.
    public let objectCount: Int
    /// What could go wrong in an apply of the files, such as a file that it would refuse. One line each.
    public let warnings: [String]
    /// The number of files that contain Secrets.
    public let secretCount: Int
    /// The number of objects of each resource that were left out because a cluster creates them by itself.
    public let omittedCounts: [String: Int]
}

/// An export has left out objects or fields that it cannot decode, and has written all others.
public struct IncompleteExport: Error, Sendable, CustomStringConvertible {
    /// What was written.
    public let report: ExportReport
    /// The key and the reason for each object that was left out, or that lacks fields.
    public let failures: [ObjectStoreError]

    /// One line for each object that was left out.
    public var description: String {
        failures.map { ControlCharacters.escaped("cannot export \($0)", keepsLayout: false) }.joined(separator: "\n")
    }
}

extension ObjectStore {
    /// Writes each object as a manifest into a new or empty directory, as `martletctl resource export` does.
    ///
    /// The files are named `NAMESPACE/RESOURCE/NAME.yaml`. They lack the status and the metadata that a store assigns.
    /// Files that contain Secrets are readable only by their owner. Objects that an API server stored as protobuf
    /// also lose their owners and their allocated addresses, so that another cluster accepts them.
    ///
    /// - Throws: ``IncompleteExport`` if some objects cannot be decoded. ``ObjectStoreError`` if the store fails, with
    ///   `expired` for a compacted revision, and with `invalid` if the directory is not empty or cannot be written.
    @discardableResult
    public func export(to directory: String, options: ExportOptions = ExportOptions()) async throws -> ExportReport {
        var exporter = try Exporter(to: directory, root: root, options: options)
        var revision = options.resourceVersion?.rawValue ?? 0
        var start: [UInt8]?

        while true {
            let page = try await storage.page(root, from: start, limit: 200, revision: revision)
            if revision == 0 { revision = page.revision }
            for record in page.records { try exporter.add(key: record.key, value: record.value) }

            guard page.count > page.records.count, let last = page.records.last else { break }
            start = last.keyBytes + [0]
        }
        return try exporter.finish(at: revision)
    }
}
