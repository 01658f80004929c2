import MartletClient
import MartletDiagnosis
import MartletPrimitives
import RemoteStore

extension MemberReport {
    /// Reads the objects that the report blames for wear or growth, and adds their field managers.
    mutating func addFieldManagers(through client: EtcdClient) async {
        // Without a leader, a read would only wait for its timeout.
        guard !leader.isEmpty else { return }

        await wear?.addFieldManager(through: client)
        await growth?.addFieldManager(through: client)
    }
}

extension WorkloadReport {
    /// An object that is encrypted, deleted or unreadable is reported without a manager.
    fileprivate mutating func addFieldManager(through client: EtcdClient) async {
        guard let bytes = KeyText.decode(key), !bytes.isEmpty else { return }

        let storage = ObjectStore(client: client, prefix: "/registry").storage
        guard let record = try? await storage.get(String(decoding: bytes.array, as: UTF8.self)).record else { return }
        manager = record.latestFieldManagers.joined(separator: " and ")
    }
}
