// Decides which of two processes with one member ID may run, and whether a disk is from before its member's move. Pure;
// any thread.
//
// The process at the member's recorded peer URL stays. A disk that was left behind by a move still records the old URL,
// and gets no entries that would correct it, because the peers dial the new URL. So a member does not trust its own
// record. It collects the records of the processes that it can dial, and believes the one with the highest log index.
//
// Invariant: two processes never both stop. Only `StartPlan` acts on `isAddressTaken`, before the member listens. So
// the process that has responded is past its own check. If it checks again, it gets no response from the one that
// stops.

package import MartletPrimitives
import MartletStateMachine

/// A member's peer URLs, according to a log up to `index`.
package struct AddressRecord: Sendable, Equatable {
    package let urls: [String]
    package let index: LogIndex

    package init(urls: [String], index: LogIndex) {
        self.urls = urls
        self.index = index
    }
}

/// See the head of this file.
package struct AddressSurvey: Sendable {
    package let own: MemberIntroduction
    private let ownRecord: AddressRecord
    /// The other processes of this cluster that have responded, in the order in which they were added.
    private var others: [MemberIntroduction] = []
    private var dialled: Set<String> = []
    /// The number of the process that runs as this member, for each URL at which one has responded.
    private var holders: [String: UInt64] = [:]

    /// - Parameter stored: the record in the member's log at its start. A running member may not have applied it yet.
    package init(_ own: MemberIntroduction, stored: AddressRecord? = nil) {
        self.own = own

        let applied = AddressRecord(urls: own.cluster.own?.peerURLs ?? [], index: own.index)
        if let stored, stored.index > applied.index {
            ownRecord = stored
        } else {
            ownRecord = applied
        }
    }

    // MARK: Responses

    /// The URLs that anybody records for this member, and that have not been dialled yet.
    package var urlsToDial: [String] {
        var seen: Set<String> = dialled
        return (ownRecord.urls + others.flatMap(urls)).filter { seen.insert($0).inserted }
    }

    /// Adds the result of dialling a URL.
    ///
    /// - Parameter response: nil if no process with a trusted certificate has responded.
    package mutating func add(_ response: MemberIntroduction?, dialledAt url: String) {
        dialled.insert(url)
        guard let response, isOfThisCluster(response) else { return }

        if response.cluster.memberID == own.cluster.memberID {
            holders[url] = response.process
        }
        add(response)
    }

    /// Adds what a peer records.
    package mutating func add(_ response: MemberIntroduction) {
        // A member without data only repeats its flags.
        guard response.process != own.process, isOfThisCluster(response), response.cluster.hasData else { return }
        others.append(response)
    }

    // MARK: Results

    /// This member's peer URLs according to the newest record.
    package var recordedURLs: [String] {
        // Release 0.7 names no index. The leader's record is the best substitute for a member that does not follow it.
        if own.leader == .none, let leader = others.first(where: { $0.index == .zero && $0.isLeader }) {
            return urls(accordingTo: leader)
        }

        var newest: AddressRecord = ownRecord
        for other in others where other.index > newest.index {
            newest = AddressRecord(urls: urls(accordingTo: other), index: other.index)
        }
        return newest.urls
    }

    /// True if another process records other URLs for this member than its own files do.
    package var isDisputed: Bool { others.contains { urls(accordingTo: $0) != ownRecord.urls } }

    /// True if another process runs as this member at the recorded address. Of several URLs, the first one at which the
    /// member responds decides.
    package var isAddressTaken: Bool {
        guard let holder = recordedURLs.compactMap({ holders[$0] }).first else { return false }
        return holder != own.process
    }

    /// Returns whether the cluster has moved this member elsewhere without this disk. Another disk may have voted and
    /// acknowledged entries since.
    ///
    /// - Parameter isLocal: returns whether the member's flags put it at a URL. Such a member has only been switched
    ///   off while its operator recorded its new address.
    package func predatesMove(isLocal: (String) -> Bool) -> Bool {
        let recorded: [String] = recordedURLs
        let leadsHere: Bool = recorded.contains { url in
            ownRecord.urls.contains(url) || holders[url] == own.process || isLocal(url)
        }
        return !recorded.isEmpty && !leadsHere
    }

    // MARK: Helpers

    /// A process without peers is an old image or a forced copy, and a cluster that does not list this member knows
    /// nothing about its address.
    private func isOfThisCluster(_ other: MemberIntroduction) -> Bool {
        own.cluster.sharesHistory(with: other.cluster) && !other.cluster.others.isEmpty
            && !urls(accordingTo: other).isEmpty
    }

    private func urls(accordingTo other: MemberIntroduction) -> [String] {
        other.cluster.peerURLs(of: own.cluster.memberID)
    }
}
