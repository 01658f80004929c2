import ArgumentParser
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletPeers
import MartletPrimitives
import MartletToolSupport
import MartletTransportSecurity

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create join tokens", subcommands: [TokenCreateCommand.self])
}

/// The options of the commands that print a token.
struct TokenOptions: ParsableArguments {
    @Option(help: "How long the token is valid.")
    var ttl = GoDuration.seconds(3600)

    @Flag(help: "Print only the token.")
    var quiet = false

    @Flag(help: "Print the command that starts the new member on its host.")
    var printJoinCommand = false

    func check() throws(CommandError) {
        if quiet, printJoinCommand { throw .badArguments("choose one of --quiet and --print-join-command") }
    }

    /// Prints the token in the form that the flags select.
    ///
    /// - Parameter response: The member's response, which is one line with the token.
    func write(_ response: String, after introduction: String) {
        guard printJoinCommand else { return Output.write(text: quiet ? response : introduction + "\n" + response) }
        Output.write(
            text: """
                martlet --name "$(hostname -s)" --data-dir /var/lib/martlet \
                --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls "https://$(hostname -f):2379" \
                --listen-peer-urls https://0.0.0.0:2380 --initial-advertise-peer-urls "https://$(hostname -f):2380" \
                --join \(response)
                """)
    }
}

struct TokenCreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Print a token with which one server joins the cluster")

    @Flag(help: "Create a token for a store-only member, the third vote of two servers.")
    var storeOnly: Bool = false

    @OptionGroup var token: TokenOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try token.check()
        let query: String = storeOnly ? "&role=store-only" : ""
        let response = try await global.session { try await $0.issue("token", for: token.ttl, query) }

        // A member of 0.6.0 ignores the role.
        guard !storeOnly || JoinToken(response.trimmed)?.isStoreOnly == true else {
            throw CommandError.failure("a store-only member needs Martlet 0.7.0 on all servers: upgrade them")
        }
        token.write(response, after: "Within \(token.ttl), start one new member with its name, its URLs and --join:")
    }
}

struct MemberReplaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace", abstract: "Print a join token for a server that replaces a member",
        usage: "martletctl member replace NAME [<options>]",
        discussion: "A member that is down is removed when the new server joins. A running member stays until the "
            + "new one votes.")

    @Argument(help: ArgumentHelp("The member's name, or its ID in hexadecimal.", valueName: "name"))
    var words: [String] = []

    @OptionGroup var token: TokenOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1, let name = words.first else {
            throw CommandError.badArguments("member replace needs one name")
        }
        try token.check()

        let (id, response) = try await global.session { client in
            let members = try await client.memberList(isLinearizable: true).facts
            let found = members.matching(name)
            guard found.count == 1 else {
                let problem =
                    "\(found.isEmpty ? "no" : "more than one") member is named \(GoText.quoted(name)): see `member list`"
                throw CommandError.failure(
                    problem
                        + (found.isEmpty
                            ? ". To add a member that is not listed, as after a restore, use `token create`" : ""))
            }

            let id = found[0].id.hex()
            return (id, try await client.issue("token", for: token.ttl, "&replace=" + id))
        }

        token.write(
            response,
            after:
                "Within \(token.ttl), start the replacement for member \(id) with an empty data directory and --join:")
    }
}

struct CertificateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificate", abstract: "Issue and renew certificates for clients",
        subcommands: [CertificateIssueCommand.self, CertificateRenewCommand.self])
}

struct CertificateIssueCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "issue", abstract: "Write NAME.crt, NAME.key and ca.crt for a client, such as an API server",
        usage: "martletctl certificate issue NAME [<options>]",
        discussion: """
            The key is generated locally and is never sent. An existing NAME.key is kept, so the same command renews \
            the certificate. If the member's clock is behind, a certificate is not replaced by one that expires earlier.
            """)

    @Argument(help: ArgumentHelp("The common name, and the user if authentication is enabled.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The directory to write the files to.")
    var outDir = "."

    @Option(help: "How long the certificate is valid.")
    var ttl = GoDuration.seconds(365 * 86_400)

    @Flag(help: "Keep the certificate valid: record it for `certificate renew`, which the package's timer runs.")
    var renew = false

    @Option(help: "The directory of the renewal records.", completion: .directory)
    var renewalsDir = Renewal.defaultDirectory

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1, let name = words.first else {
            throw CommandError.badArguments("certificate issue needs one name")
        }

        let files = try ClientFiles(name: name, directory: outDir)
        if access(files.certificate, F_OK) == 0, (try? PeerCertificate(file: files.certificate))?.commonName != name {
            throw CommandError(
                .io, "\(files.certificate) exists and is not a certificate of \(name): choose another --out-dir")
        }

        if renew { try Renewal.prepare(renewalsDir) }
        if let kept = try await files.issue(for: ttl, mayShorten: true, global) {
            throw CommandError.failure(kept + " That clock seems to be behind. If it is right, remove the file first")
        }
        Output.write(
            text: "Wrote \(files.certificate), \(files.key) and \(files.root). The certificate is valid for \(ttl).\n")

        guard renew else { return }
        try Renewal(files, ttl: ttl, global).write(into: renewalsDir)
        let isTimed = renewalsDir == Renewal.defaultDirectory && access(Renewal.enabledTimer, F_OK) == 0
        Output.write(
            text: isTimed
                ? "martlet-renew.timer renews it when half of its lifetime has passed.\n"
                : "No timer renews it yet. Run this every hour: martletctl certificate renew "
                    + "--renewals-dir \(renewalsDir)\n"
        )
    }
}

struct CertificateRenewCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew", abstract: "Renew the certificates that were issued on this host with --renew",
        discussion: """
            A certificate is renewed when half of its lifetime has passed. The command uses the endpoints and the \
            administrator's files with which the certificate was issued.
            """)

    @Option(help: "The directory of the renewal records.", completion: .directory)
    var renewalsDir = Renewal.defaultDirectory

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let records = try Renewal.records(in: renewalsDir)
        if records.isEmpty { Output.write(text: "No certificate was issued here with --renew.\n") }

        var hasFailed = false
        for record in records {
            do { Output.write(text: try await Renewal(reading: record).run(global) + "\n") } catch {
                Output.error("Error: \(record): \(error)")
                hasFailed = true
            }
        }
        if hasFailed { throw CommandError.failure("") }
    }
}
