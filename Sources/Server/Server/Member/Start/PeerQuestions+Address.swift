import MartletMemberCore
import MartletStateMachine
import MartletTransport
import NIOCore

/// The network calls that supply `AddressSurvey` with introductions.
extension PeerQuestions {
    /// Dials this member's own URLs and its peers, and then any other URL that they record for it.
    func complete(_ survey: AddressSurvey, timeout: TimeAmount) async -> AddressSurvey {
        var survey: AddressSurvey = survey
        let peerURLs: [String] = survey.own.cluster.others.flatMap {
            configuration.peerURLs(of: $0, listed: [], guesses: [])
        }

        await dial(survey.urlsToDial + peerURLs, for: &survey, timeout: timeout)
        await dial(survey.urlsToDial, for: &survey, timeout: timeout)
        return survey
    }

    /// Returns the introduction of the process at a URL; nil if none responds, or if its certificate is not trusted.
    private func trustedIntroduction(
        at url: String, as own: MemberIntroduction, timeout: TimeAmount
    ) async -> MemberIntroduction? {
        guard let (other, contact) = await meet(at: url, as: own, timeout: timeout), contact != .anonymous else {
            return nil
        }
        return other
    }

    private func dial(_ urls: [String], for survey: inout AddressSurvey, timeout: TimeAmount) async {
        let own: MemberIntroduction = survey.own
        let calls: [Task<MemberIntroduction?, Never>] = urls.map { url in
            Task { await trustedIntroduction(at: url, as: own, timeout: timeout) }
        }

        for (url, call) in zip(urls, calls) {
            survey.add(await call.value, dialledAt: url)
        }
    }
}

extension ServerConfiguration {
    /// Returns whether this member advertises a peer URL's address, or listens there.
    func isLocalPeerURL(_ text: String) -> Bool {
        guard let url = try? ServerURL(text) else { return false }
        if (initialAdvertisePeerURLs + listenPeerURLs).contains(where: { $0.address == url.address }) { return true }

        guard case .tcp(let host, let port) = url.address else { return false }

        let isOwnIPAddress: Bool = (try? SocketAddress(ipAddress: host, port: port)) != nil && !url.isForeign
        let listensEverywhere: Bool = listenPeerURLs.contains { listener in
            guard case .tcp(let host, port) = listener.address else { return false }
            return host == "0.0.0.0" || host == "::"
        }
        return isOwnIPAddress && listensEverywhere
    }
}
