import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO

/// An empty file that a member leaves when it stops on a damaged store.
///
/// A large store is normally verified in the background. Without the marker, a service manager would restart the member
/// in a loop, and the member would serve each time until it finds the damage again. With it, a start verifies the whole
/// store first. The file is not synced: if it is lost, the member finds the damage once more.
struct DamageMarker: Sendable {
    private let configuration: ServerConfiguration

    init(_ configuration: ServerConfiguration) { self.configuration = configuration }

    var path: String { configuration.layout.damageMarker }
    var isSet: Bool { (try? SystemFileSystem().exists(path)) ?? true }

    /// Ignores errors, because the process must stop in any case.
    func set() {
        try? SystemFileSystem().open(path, .create).close()
        configuration.directory.linkEarlierPaths()
    }

    /// Ignores errors, because a marker that stays only slows down the next start.
    func clear() { try? SystemFileSystem().remove(path) }
}
