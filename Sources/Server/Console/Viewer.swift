package import MartletDiagnosis

/// The rights of a caller of the console.
package struct Viewer: Sendable {
    /// The user's name; empty without authentication.
    let name: String
    /// True if the caller may see the addresses and the users of other clients.
    let isAdministrator: Bool
    let keys: Result<KeyScope, ConsoleError>

    package init(name: String, isAdministrator: Bool, keys: Result<KeyScope, ConsoleError>) {
        self.name = name
        self.isAdministrator = isAdministrator
        self.keys = keys
    }

    static let withoutKeys = Viewer(
        name: "", isAdministrator: false,
        keys: .failure(ConsoleError(403, "This port shows no keys. Open the console on a client URL of the member.")))

    func visiblePart(of report: MemberReport) -> MemberReport {
        var report = report
        if !isAdministrator { report.hideClients() }
        return report
    }
}

/// An HTTP status, and a sentence that the page shows.
package struct ConsoleError: Error {
    let status: Int
    let message: String

    package init(_ status: Int, _ message: String) {
        self.status = status
        self.message = message
    }

    static let notFound = ConsoleError(404, "404 page not found")
    static let denied = ConsoleError(403, "etcdserver: permission denied")
}
