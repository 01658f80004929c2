import MartletClient
import MartletDiagnosis
import MartletPrimitives
import RemoteStore

/// Finds the field managers of the objects that reports blame for wear or growth. All members usually blame the same
/// object, and it is read only once.
struct FieldManagers {
    private let store: ObjectStore
    private var managersByKey: [String: String] = [:]

    init(client: EtcdClient) { store = ObjectStore(client: client, prefix: "/registry") }

    mutating func add(to report: inout MemberReport?) async {
        // Without a leader, a read would only wait for its timeout.
        guard report?.leader.isEmpty == false else { return }

        if let key = report?.wear?.key { report?.wear?.manager = await managers(of: key) }
        if let key = report?.growth?.key { report?.growth?.manager = await managers(of: key) }
    }

    /// Returns an empty text for an object that is encrypted, deleted or unreadable.
    private mutating func managers(of key: String) async -> String {
        if let known = managersByKey[key] { return known }
        guard let bytes = KeyText.decode(key), !bytes.isEmpty else { return "" }

        let record = try? await store.storage.get(String(decoding: bytes.array, as: UTF8.self)).record
        let managers = record?.latestFieldManagers.joined(separator: " and ") ?? ""
        managersByKey[key] = managers
        return managers
    }
}
