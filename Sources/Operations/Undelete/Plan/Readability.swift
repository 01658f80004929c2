import MartletPrimitives
import RemoteStore

/// Judges whether the target's API server can read old values. One value that it cannot read breaks every list of its
/// kind. The server's configuration is not in the store, so the evidence is what it has stored itself.
///
/// It has no I/O: the caller adds the target's objects of each resource in `paths`, as long as `wantsMore` is true.
struct Readability {
    /// The format of a value and, for a plain one of a built-in kind, its API version.
    private struct Format: Hashable, CustomStringConvertible {
        let form: StoredForm
        let apiVersion: String

        init(_ object: StoredObject) {
            form = object.form
            apiVersion = object.location?.isCustom == true ? "" : object.relations?.apiVersion ?? ""
        }

        var description: String { apiVersion.isEmpty ? "\(form)" : "stored as plain \(apiVersion)" }
    }

    /// If the target has no object of a resource, its Secrets show which encryption keys the API server has.
    static let secretsPath = "secrets"

    private let registry: Registry
    private let objects: [StoredObject]
    /// The formats of the objects to be written, by the path of their resource.
    private var needed: [String: Set<Format>] = [:]
    /// The formats of the target's objects, by the path of their resource.
    private var seen: [String: Set<Format>] = [:]

    init(of objects: [StoredObject], in registry: Registry) {
        self.registry = registry
        self.objects = objects
        for object in objects {
            if let path = object.location?.resource.path { needed[path, default: []].insert(Format(object)) }
        }
    }

    /// The paths of the resources whose objects in the target count as evidence, in the order in which to read them.
    var paths: [String] { needed.keys.filter { $0 != Self.secretsPath }.sorted() + [Self.secretsPath] }

    /// True if more objects of this resource may change the result.
    func wantsMore(of path: String) -> Bool {
        let emptyPaths = path == Self.secretsPath ? needed.keys.filter { seen[$0] == nil } : []
        return ([path] + emptyPaths).contains { path in !(needed[path] ?? []).allSatisfy { isProven($0, path) } }
            || needed[path] != nil && seen[path] == nil
    }

    /// Adds an object of the target.
    mutating func add(_ object: StoredObject) {
        if let path = object.location?.resource.path { seen[path, default: []].insert(Format(object)) }
    }

    /// The objects that the API server may be unable to read, each with the reason.
    ///
    /// - Parameter live: Objects of the target, which must include the definitions of the objects to be written.
    func doubts(live: [Bytes: StoredObject], fault: Undeletion.Fault?) -> [(key: Bytes, reason: String)] {
        objects.compactMap { object in
            guard let location = object.location else { return nil }
            if let value = object.value, let reason = fault?(value.array, location.resource) {
                return (object.key, reason)
            }

            guard isProven(Format(object), location.resource.path) else {
                let format = Format(object)
                let lacksVersion =
                    format.apiVersion.isEmpty
                    && seen[location.resource.path]?.contains { $0.form == format.form } == true
                let trait = lacksVersion ? "has no readable apiVersion" : "is \(format)"
                return (object.key, "\(trait), unlike all \(location.resource.fullName) in the store")
            }

            guard let versions = registry.definition(of: location).flatMap({ live[$0] })?.relations?.versions,
                let version = object.relations?.apiVersion.split(separator: "/").last,
                !versions.isEmpty, !versions.contains(String(version))
            else { return nil }
            return (object.key, "has the version \(version), which its definition no longer has")
        }
    }

    /// True if the target's objects so far suggest that the API server reads this format in the resource at this path.
    private func isProven(_ format: Format, _ path: String) -> Bool {
        guard let formats = seen[path] else {
            return format.form == .plain || seen[Self.secretsPath]?.contains(format) == true
        }
        if formats.contains(format) { return true }

        // A server that compresses still reads plain values. One that encrypts may not.
        return format.form == .plain && formats.contains { if case .unknown = $0.form { true } else { false } }
    }
}
