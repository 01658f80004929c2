package import MartletPrimitives
import RemoteStore

/// One write or deletion of an object.
package struct ListedChange {
    package enum Action: String {
        case created
        case modified
        /// The deletion was requested, and waits for finalizers or for a grace period.
        case terminating
        case deleted
    }

    /// The reasons for which a change is hidden by default.
    package enum Routine: String, CaseIterable {
        case leases
        case events
        case status
        case derived
    }

    package let key: Bytes
    package let location: ObjectLocation
    package let revision: Int64
    package var action: Action
    package var seconds: Int?
    package var manager: String?
    /// The changed fields of a modification.
    package var fields: [String] = []
    /// The reason why the fields cannot be named; nil if they can.
    package var unreadable: String?
    package var routine: Routine?
    /// True if this is the net result of a gap in the source. A deletion then has the revision of the gap's end.
    package var isInGap = false
    /// The number of earlier changes of the object by the same manager that are not listed.
    package var earlierCount = 0
    /// The revision for the `--to-revision` of the command that undoes the change.
    package var undoRevision: Int64
    /// The values before and after the change. They are kept only if the differences were asked for.
    var old: Bytes?
    var new: Bytes?

    /// The object, as in `deployment shop/web`.
    package var title: String { "\(location.kindName) \(location.fullName)" }

    /// The hunks of a unified diff. The values of Secrets are always masked.
    package var difference: String {
        VersionDiff(resource: location.resource, showsSecrets: false).hunks(from: old?.array, to: new?.array)
    }

    var sizeBytes: Int { (old?.count ?? 0) + (new?.count ?? 0) + fields.reduce(0) { $0 + $1.utf8.count } }

    /// The command that prints the plan to undo the change; nil if there is none.
    ///
    /// - Parameter flags: The flags that name the source.
    package func command(flags: String) -> String? {
        guard routine == nil else { return nil }

        var words = "\(shellWord(location.kindName)) \(shellWord(location.name))"
        if let namespace = location.namespace { words += " -n \(shellWord(namespace))" }
        words += " --to-revision \(undoRevision)\(flags)"

        switch action {
        case .modified: return "martletctl revert " + words
        case .deleted: return "martletctl undelete " + words
        case .created, .terminating: return nil
        }
    }
}
