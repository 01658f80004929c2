/// What the start knows of the key, the CA and the token of a member whose cluster has join tokens.
package struct AuthorityFacts: Sendable, Equatable {
    /// The kind of store and log that the data directory contains.
    package enum Content: Sendable, CaseIterable { case nothing, martlet, etcd }

    /// The file in which the member keeps its peers' URLs.
    package enum Peers: Sendable, CaseIterable {
        case none, known
        /// The member has peers, but their URLs cannot be read.
        case unreadable
    }

    /// The directory with the administrator's certificate.
    package enum AdministratorDirectory: Sendable, CaseIterable {
        case empty
        /// It contains the root certificate of a cluster with join tokens.
        case own
        case foreign
    }

    /// `--join`.
    package enum Token: Sendable, CaseIterable {
        case absent, given
        /// The member has a valid root certificate, and the token names another CA.
        case ofOtherAuthority
    }

    /// The result of `AuthorityStep.showToken`.
    package enum Response: Sendable, Equatable {
        case notAsked, admitted
        /// Asking again would not help.
        case refused(String)
        case unanswered(String)
    }

    /// The result of `AuthorityStep.renewCertificates`. `file` is the first file that the listeners cannot use.
    package enum Certificates: Sendable, Equatable {
        case unchecked, usable
        /// The member has the CA's key, but has failed to create the file.
        case unmade(file: String, fault: String)
        case lost(file: String)
    }

    package var name = ""
    /// `--force-new-cluster`.
    package var forces = false
    package var token = Token.absent
    package var content = Content.nothing
    /// The membership according to the store. It is read only for a member that is not enrolled.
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

    /// True if the member has bootstrapped or joined a cluster. A refused join leaves only the member's key.
    package var isEnrolled: Bool { hasCertificate || hasAuthorityKey }
}

/// One step towards a key and certificates. Each is safe to repeat after a crash.
package enum AuthorityStep: Sendable, Equatable {
    /// Creates the member's key. A damaged key is moved aside first.
    case makeKey
    case makeAuthority
    /// Asks the token's members for admission and certificates. If it `isPatient`, it asks until one of them decides.
    case showToken(isPatient: Bool)
    /// Creates the certificates that the member can issue itself, and checks all certificates.
    case renewCertificates
    /// The member can talk to its peers, so the steps for store and log follow.
    case proceed
    case refuse(StartRefusal)
}
