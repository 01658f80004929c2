import FoundationEssentials
import MartletBackups
package import MartletClient
import MartletEtcdAPI
package import MartletHostPlans
import MartletPrimitives
import MartletToolSupport

/// The servers' records in the store.
///
/// Root acts on a record, but any client of the store can write its key, so records are authenticated. A value is a
/// 32-byte MAC followed by the record, encrypted for the backup key. The MAC covers the store's key and the ciphertext,
/// and computing it needs the private backup key.
package enum ServerRecords {
    /// The reason for renewing a record.
    package enum Occasion: Sendable {
        case routine
        /// k3s is about to start, so a new release has written nothing yet.
        case beforeStart
        /// The user has accepted the changed settings.
        case acceptance
    }

    private static let purpose = "martlet server record 1"
    private static let tagBytes = 32

    static func seal(_ record: ServerRecord, at key: String, with secret: RecoveryFile.Key) throws -> [UInt8] {
        guard let identity = AgeIdentity(text: secret.secret) else {
            throw CommandError.failure("the backup key is damaged")
        }
        let sealed = try identity.encrypt(Array(record.text.utf8))
        return identity.tag(Array(key.utf8) + [0] + sealed, purpose: purpose) + sealed
    }

    /// Returns the record, or nil unless one of the backup keys has sealed the value for this key of the store.
    package static func open(_ value: [UInt8], at key: String, with secrets: [RecoveryFile.Key]) -> ServerRecord? {
        guard value.count > tagBytes else { return nil }

        let sealed = Array(value.dropFirst(tagBytes))
        for identity in secrets.compactMap({ AgeIdentity(text: $0.secret) }) {
            let tag = identity.tag(Array(key.utf8) + [0] + sealed, purpose: purpose)
            // Compare all bytes, so that the time does not reveal where the tags differ.
            let isAuthentic = zip(tag, value).reduce(0, { $0 | ($1.0 ^ $1.1) }) == 0
            guard isAuthentic, let text = identity.decrypt(sealed) else { continue }
            return ServerRecord(text: String(decoding: text, as: UTF8.self))
        }
        return nil
    }

    /// All keys of records, each with its record if that is authentic.
    package static func read(through client: EtcdClient, with secrets: [RecoveryFile.Key]) async throws
        -> [(key: String, record: ServerRecord?)]
    {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(HostKey.servers.utf8)
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(HostKey.servers.utf8)))
        request.keysOnly = true

        var found: [(key: String, record: ServerRecord?)] = []
        // Fetch the values one at a time, because each may be large.
        for key in try await client.range(request).kvs.map({ String(decoding: $0.key, as: UTF8.self) }) {
            guard let entry = try await client.entry(key) else { continue }
            found.append((key, open(Array(entry.value), at: key, with: secrets)))
        }
        return found
    }

    package static func key(of member: UInt64) -> String { HostKey.servers + member.hex() }

    /// Writes this server's record if it has changed, and removes those of former members. Until k3s has run here, it
    /// changes nothing: the record of a restored server is then the only one that has its settings.
    ///
    /// - Returns: The record that a new server should follow.
    @discardableResult
    package static func renew(on host: HostFacts, occasion: Occasion = .routine) async throws -> ServerRecord? {
        try await StoreConnector.withClient { client in
            let stored = try await read(through: client, with: host.allKeys)

            let recipients = (host.settings[Settings.recipients] ?? "").split(separator: ",").map {
                $0.trimmed.lowercased()
            }
            let secret = recipients.lazy.compactMap { name in host.allKeys.first { $0.recipient == name } }.first
            guard host.k3s.token != nil, host.isK3sAttached, let secret = secret ?? host.allKeys.first else {
                return ServerRecord.choose(from: stored.compactMap(\.record), for: host.memberName)
            }

            let list = try await client.memberList()
            let own = key(of: list.header.memberID)
            let current = list.members.map { key(of: $0.id) }

            // A restore may give the member a new ID. Its record then continues that of a former member.
            let former = stored.filter { !current.contains($0.key) }.compactMap(\.record)
            let earlier =
                stored.first { $0.key == own }?.record ?? ServerRecord.choose(from: former, for: host.memberName)
            var record = try ServerInspector.record(of: host, after: earlier)
            if occasion == .beforeStart, record.release == earlier?.release { return earlier }

            var request = Etcdserverpb_RangeRequest()
            request.key = Data(own.utf8)
            let response = try await client.range(request)
            if let earlier {
                record.keepOldValues(of: earlier)
                record.noteUpgrade(
                    since: earlier, beside: stored.filter { $0.key != own }.compactMap(\.record),
                    revision: response.header.revision,
                    installedSeconds: occasion == .beforeStart ? nil : ServerInspector.installedSeconds(of: host.k3s))
            }
            if occasion == .acceptance { record.oldValues = [:] }

            // A record that an earlier backup key has sealed is written again, even if it is unchanged.
            let sealed = response.kvs.first.flatMap { open(Array($0.value), at: own, with: [secret]) }
            if record != sealed { try await client.set(own, to: try seal(record, at: own, with: secret)) }

            for (key, _) in stored where !current.contains(key) { try await client.remove(key) }
            return record
        }
    }
}
