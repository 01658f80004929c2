import MartletMemberCore
import MartletPrimitives

/// The connections between members. As in `Peers`, each direction has its own connection, which carries nothing before
/// it is open.
extension Simulation {
    /// Opens the connections from and to a process that has started.
    func openLinks(of machine: Machine) {
        for other in machines where other !== machine {
            openLink(from: machine.index, to: other.index)
            openLink(from: other.index, to: machine.index)
        }
    }

    /// Opens a connection after a network fault or at the start of a process.
    func openLink(from: Int, to: Int) {
        guard from != to else { return }
        let time = now + UInt64(random.next(in: 1..<Int(options.linkNanosecondsMax)))
        network.keepClosed(from: from, to: to, until: time)
        queue.add(.connected(member: from, incarnation: machines[from].incarnation, peer: to), at: time)
    }

    /// Tells the member that opened a connection that it is ready.
    func connected(_ machine: Machine, to peer: Machine) {
        guard machine.isUp, peer.isUp, !network.isCut(from: machine.index, to: peer.index) else { return }
        hand(machine, .connected(peer.id))
    }
}
