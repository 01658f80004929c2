import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
package import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog

/// The members of a cluster according to a store, and the one whose store it is.
package struct StoredMembers {
    package let all: [ClusterMember]
    /// None if it is unknown.
    package let ownID: MemberID

    /// Reads the directory of a stopped member, and changes nothing. Returns nil if its store is missing, damaged or
    /// etcd's.
    package init?(_ directory: DataDirectory) {
        var options = LMDBOptions()
        options.isReadOnly = true
        options.defersPageCheck = true
        guard (try? directory.content()) != .etcd, let (store, log) = try? directory.placesToRead(),
            ((try? directory.files.size(store)) ?? 0) > 0,
            let backend = try? LMDBBackend.open(path: store, options: options),
            let reader = try? backend.makeReader(), (try? reader.begin()) != nil
        else { return nil }
        defer { reader.end() }

        let records = try? reader.allMeta().filter { $0.key.array.starts(with: MetaKeys.memberPrefix.array) }
        guard let members = try? records?.map({ try MemberCodec.decode($0.value) }), !members.isEmpty else {
            return nil
        }

        all = members
        ownID = (try? WriteAheadLog.origin(in: log, directory.files))?.metadata.memberID ?? .none
    }

    /// Reads a snapshot, through a temporary copy in `parent`.
    package init(_ snapshot: SavedSnapshot, in parent: String?) throws {
        all = try snapshot.withStore(in: parent) { store in
            try store.metaEntries(prefix: MetaKeys.memberPrefix).map { try MemberCodec.decode($0.value) }
        }
        ownID = snapshot.image.memberID
    }
}
