/// What the start knows of the key, the CA and the token of a member whose cluster has join tokens.
package struct AuthorityFacts: Sendable, Equatable {
    /// Whose store and log the data directory has.
    package enum Content: Sendable, CaseIterable { case nothing, martlet, etcd }

    /// The file in which the member keeps its peers' URLs.
    package enum Peers: Sendable, CaseIterable {
        case none, known
        /// The member has peers, and does not know where.
        case unreadable
    }

    /// The folder with the administrator's certificate.
    package enum AdministratorDirectory: Sendable, CaseIterable {
        case empty
        /// It has the root of a cluster with join tokens.
        case own
        case foreign
    }

    /// `--join`.
    package enum Token: Sendable, CaseIterable {
        case absent, given
        /// The member has a sound root, and the token has another.
        case ofOtherAuthority
    }

    /// The result of `AuthorityStep.showToken`.
    package enum Response: Sendable, Equatable {
        case notAsked, admitted
        /// Asking again would not help.
        case refused(String)
        case unanswered(String)
    }

    /// The result of `AuthorityStep.renewCertificates`. A file in a case is the first that the ports cannot use.
    package enum Certificates: Sendable, Equatable {
        case unchecked, usable
        /// The member has the CA's key, and has failed to make the file.
        case unmade(file: String, fault: String)
        case lost(file: String)
    }

    package var name = ""
    /// `--force-new-cluster`.
    package var forces = false
    package var token = Token.absent
    package var content = Content.nothing
    /// According to the store. Only looked up for a member that is not enrolled.
    package var stored: Membership?
    /// Why the member's key cannot be used; nil if it is sound.
    package var keyFault: String?
    package var hasCertificate = false
    /// True if that certificate names all hosts of the member's peer URLs.
    package var isAddressCertified = false
    package var hasAuthorityKey = false
    package var peers = Peers.none
    package var administratorDirectory = AdministratorDirectory.empty
    package var answer = Response.notAsked
    package var certificates = Certificates.unchecked

    package init() {}

    /// True if the member has founded or joined a cluster. A refused join leaves only the member's key.
    package var isEnrolled: Bool { hasCertificate || hasAuthorityKey }
}

/// One step towards a key and certificates. Each is safe to repeat after a crash.
package enum AuthorityStep: Sendable, Equatable {
    /// Makes the member's key. A damaged one is set aside first.
    case makeKey
    case makeAuthority
    /// Asks the token's members for admission and certificates. If it `isPatient`, it asks until one of them decides.
    case showToken(isPatient: Bool)
    /// Makes the certificates that the member can make, and checks them all.
    case renewCertificates
    /// The member can talk to its peers, so the steps for store and log follow.
    case proceed
    case refuse(StartRefusal)
}
