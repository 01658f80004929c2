import MartletFakes
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine

/// Finds the process that a member reaches. Until `useAddresses`, each member has one machine, and its ID finds it.
extension Simulation {
    /// From now on, members dial the URLs that they record, lend connections, and meet in rounds.
    func useAddresses() {
        usesAddresses = true
        for machine in machines where machine.isUp { scheduleLinkCheck(machine) }
    }

    /// Returns a new machine with another address, and a copy of the disk. It is switched off.
    func copyToNewMachine(_ original: Machine) -> Machine {
        let copy = Machine(
            index: machines.count, options: original.options, flags: original.flags, clock: original.clock,
            random: PRNG(seed: random.next()))
        copy.fileSystem = original.fileSystem.copy(seed: random.next())
        copy.backend = original.backend.copy()
        copy.note = original.note
        copy.keys = original.keys
        copy.status = .down
        copy.isLeftOut = true

        machines.append(copy)
        network.addMachine()
        return copy
    }

    /// The process that responds at a URL.
    func holder(of url: String, dialledBy caller: Machine) -> Machine? {
        machines.first { $0.peerURLs.contains(url) && canConnect(caller, to: $0) }
    }

    /// The process of a peer that `caller` reaches without a lent connection.
    func dialled(_ peer: MemberID, by caller: Machine) -> Machine? {
        let urls: [String] = (caller.introduction?.cluster.peerURLs(of: peer) ?? []) + caller.guessedURLs
        return urls.compactMap { holder(of: $0, dialledBy: caller) }.first { $0.id == peer }
    }

    /// The machine that gets a member's messages and calls; nil if there is no connection, or if it refuses them.
    func route(from sender: Machine, to peer: MemberID) -> Machine? {
        guard usesAddresses else { return machine(peer) }

        let lender: Machine? = sender.lenders[peer].map { machines[$0] }
        guard let receiver = dialled(peer, by: sender) ?? lender, canConnect(sender, to: receiver) else { return nil }

        let isRefused: Bool = receiver.identity.refuses(
            sender.id, callingFrom: sender.introduction?.cluster.own?.peerURLs.first ?? "",
            recordedAt: receiver.introduction?.cluster.peerURLs(of: sender.id) ?? [], now: receiver.clock.now(at: now))
        if isRefused, options.bug != .admitOldMachine { return nil }
        return receiver
    }

    /// Breaks the connections to a process that is about to end.
    func closeRoutes(to machine: Machine) {
        guard usesAddresses else { return }

        let connected: [Machine] = machines.filter {
            $0.isUp && $0.id != machine.id && route(from: $0, to: machine.id) === machine
        }
        for other in machines where other.lenders[machine.id] == machine.index { other.lenders[machine.id] = nil }
        for other in connected { tell(other, .disconnected(machine.id)) }
    }

    private func canConnect(_ caller: Machine, to other: Machine) -> Bool {
        other.status == .running && !network.isCut(from: caller.index, to: other.index)
            && !network.isCut(from: other.index, to: caller.index)
    }
}
