import DataTransfer
import IOInterfaces
import LMDBStore
import Logging
import MVCC
import MemberCore
import NIOCore
import NIOPosix
import Primitives
import SystemIO

/// The parts of a member, opened from its data directory. Before that, the directory is converted if it is etcd's or an
/// earlier version's, and the store is repaired if it needs that.
struct OpenedMember {
    /// A member whose store differs can still vote. So it waits only this long for another member's store.
    private static let patienceWithStore = TimeAmount.seconds(30)

    let core: MemberParts
    let backend: LMDBBackend
    let options: MemberOptions
    /// Whether the repair has succeeded; nil if there was none.
    private(set) var repairAttempt: Bool?

    /// - Throws: `StartError` or `ConfigurationError`.
    init(
        _ configuration: ServerConfiguration, lock: DirectoryLock, after earlier: Remains, logger: Logger,
        random: inout PRNG
    ) async throws {
        try await EtcdTakeover.run(configuration, logger: logger)
        func run(_ repair: StoreRepair, _ reason: String, patience: TimeAmount?) async throws -> Bool {
            // Probes must be answered meanwhile.
            try await earlier.ports.listen()
            return try await repair.run(reason: reason, patience: patience, tls: earlier.flags.peerTLS, earlier.ports)
        }
        var attempt: Bool? = earlier.needsRepair ? false : nil
        if earlier.needsRepair, let repair = try? StoreRepair(configuration, logger: logger) {
            attempt = try await run(repair, "it differs from the majority's", patience: Self.patienceWithStore)
        }
        var opened: OpenedMember
        do {
            opened = try await Self.open(configuration, lock, earlier, logger, &random)
        } catch let loss as StartError where loss.isLossOfStore {
            if try StoreRepair.setAsideWithLog(configuration, reason: loss, logger: logger) {
                self = try await Self.open(configuration, lock, earlier, logger, &random)
                return
            }
            let repair: StoreRepair
            do throws(StartError) { repair = try StoreRepair(configuration, logger: logger) } catch {
                throw error.description.isEmpty ? loss : StartError("\(loss). \(error)")
            }
            // The rest of the text tells an operator how to replace the member.
            attempt = try await run(repair, String(loss.description.prefix { $0 != ";" }), patience: nil)
            opened = try await Self.open(configuration, lock, earlier, logger, &random)
        }
        opened.repairAttempt = attempt
        self = opened
    }

    private init(core: MemberParts, backend: LMDBBackend, options: MemberOptions) {
        self.core = core
        self.backend = backend
        self.options = options
    }

    private static func open(
        _ configuration: ServerConfiguration, _ lock: DirectoryLock, _ earlier: Remains, _ logger: Logger,
        _ random: inout PRNG
    ) async throws -> OpenedMember {
        let marker = DamageMarker(configuration)
        let wasDamaged = marker.isSet
        if wasDamaged {
            logger.warning("verifying the whole store, because an earlier run found damage in it")
            configuration.directory.linkEarlierPaths()
        }
        let directory = try StoreDirectory.open(configuration, lock: lock, checksAllPages: wasDamaged)
        var options = try await Bootstrap.options(
            configuration, isEmpty: directory.isEmpty, tls: earlier.flags.peerTLS, group: earlier.ports.group,
            logger: logger)
        if wasDamaged { options.store.verifiedAtOpeningBytesMax = .max }
        for note in directory.notes { logger.warning("\(note)") }
        let core: MemberParts
        do throws(StartError) {
            core = try MemberParts.open(
                options, fileSystem: SystemFileSystem(), backend: directory.backend, random: &random)
        } catch {
            guard error.isLossOfLog, let note = RepairNote(reading: configuration), !note.others.isEmpty,
                let reason = note.refusal(configuration)
            else { throw error }
            throw StartError("\(error). \(reason)")
        }
        if let loss = core.recovery.lossOfLog {
            logger.error("set a damaged log aside", metadata: ["reason": "\(loss)"])
            var note = RepairNote(reading: configuration)
            note?.countRepair()
            try note?.write(configuration)
        }
        if wasDamaged { marker.clear() }
        configuration.directory.linkEarlierPaths()
        return OpenedMember(core: core, backend: directory.backend, options: options)
    }
}
