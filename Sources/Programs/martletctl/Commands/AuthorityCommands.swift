import ArgumentParser
import Client
import EtcdAPI
import Glibc
import Primitives
import ToolSupport
import TransportSecurity

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Make join tokens", subcommands: [TokenCreateCommand.self])
}

struct TokenCreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Print a token with which one server joins the cluster")

    @Option(help: "The time for which the token is valid.")
    var ttl = GoDuration.seconds(3600)

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let token = try await global.session { try await $0.issue("token", for: ttl) }
        Output.write(text: "Within \(ttl), start one new member with its name, its URLs and --join:\n" + token)
    }
}

struct MemberReplaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace", abstract: "Print a join token for the successor of a member",
        usage: "martletctl member replace NAME [<options>]",
        discussion: "The member is removed when its successor joins.")

    @Argument(help: ArgumentHelp("The member's name, or its ID in hexadecimal.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The time for which the token is valid.")
    var ttl = GoDuration.seconds(3600)

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1, let name = words.first else {
            throw CommandError.badArguments("member replace needs one name")
        }
        let text = try await global.session { client in
            let members = try await client.memberList(isLinearizable: true).members
            let found = members.filter { $0.name == name && !name.isEmpty || $0.id == UInt64(name, radix: 16) }
            guard found.count == 1 else {
                throw CommandError.failure(
                    "\(found.isEmpty ? "no" : "more than one") member is named \(GoText.quoted(name)): see `member list`"
                )
            }
            let id = found[0].id.hex()
            return "Within \(ttl), start the successor of member \(id) with an empty data directory and --join:\n"
                + (try await client.issue("token", for: ttl, "&replace=" + id))
        }
        Output.write(text: text)
    }
}

struct CertificateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificate", abstract: "Make certificates for clients",
        subcommands: [CertificateIssueCommand.self])
}

struct CertificateIssueCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "issue", abstract: "Write NAME.crt, NAME.key and ca.crt for a client, such as an API server",
        usage: "martletctl certificate issue NAME [<options>]",
        discussion: "The key is made here and is not sent. An existing NAME.key is kept, so the same command renews.")

    @Argument(help: ArgumentHelp("The common name, and the user if authentication is enabled.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The folder for the files.")
    var outDir = "."

    @Option(help: "The time for which the certificate is valid.")
    var ttl = GoDuration.seconds(365 * 86_400)

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1, let name = words.first else {
            throw CommandError.badArguments("certificate issue needs one name")
        }
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:@".contains($0)) }
        guard isPlain, (1...64).contains(name.count) else {
            throw CommandError.badArguments("a name has 1 to 64 letters, digits and characters of -_.:@")
        }
        guard name != "root", name != "ca" else {
            throw CommandError.badArguments("the names root and ca are those of the administrator and the CA")
        }
        let (certificate, key, root) = ("\(outDir)/\(name).crt", "\(outDir)/\(name).key", "\(outDir)/ca.crt")
        if access(certificate, F_OK) == 0, (try? PeerCertificate(file: certificate))?.commonName != name {
            throw CommandError(
                .io, "\(certificate) exists and is not a certificate of \(name): choose another --out-dir")
        }
        // A folder that cannot be made shows when the key is written.
        for end in outDir.indices.dropFirst() where outDir[end] == "/" && !outDir[end...].allSatisfy({ $0 == "/" }) {
            mkdir(String(outDir[..<end]), 0o755)
        }
        let madeFolder = mkdir(outDir, 0o700) == 0
        let hadKey = access(key, F_OK) == 0
        do {
            let publicKey = String(decoding: Base64.url.encode(try KeyFile.ensure(key)), as: UTF8.self)
            let answer = try await global.session {
                try await $0.issue("certificate", for: ttl, "&name=\(name)&key=\(publicKey)")
            }
            let parts = answer.split(separator: "\n\n").map { Array(($0.hasSuffix("\n") ? $0 : $0 + "\n").utf8) }
            guard parts.count == 2 else { throw CommandError.failure("the member's answer cannot be read") }
            if access(root, F_OK) != 0 {
                try SecretFile.write(parts[1], to: root, isSecret: false)
            } else if try SecretFile.read(root) != parts[1] {
                throw CommandError(.io, "\(root) is not this cluster's: move it away, or choose another --out-dir")
            }
            try SecretFile.write(parts[0], to: certificate, isSecret: false)
        } catch {
            if !hadKey { unlink(key) }
            if madeFolder { rmdir(outDir) }
            throw (error as? TLSError).map { CommandError(.io, $0.message) } ?? error
        }
        Output.write(text: "Wrote \(certificate), \(key) and \(root). The certificate is valid for \(ttl).\n")
    }
}

extension EtcdClient {
    /// Asks the cluster's CA for a token or a certificate.
    fileprivate func issue(_ what: String, for ttl: GoDuration, _ query: String = "") async throws -> String {
        let target = "/martlet/\(what)?seconds=\(ttl.nanoseconds / 1_000_000_000)\(query)"
        let answer = try await send(
            HTTPClient.Request(method: "POST", target, body: []), timeout: configuration.requestTimeout)
        if answer.status == 404 {
            throw CommandError.failure("the cluster has no CA of its own: it was not started with --cluster-init")
        }
        guard answer.status == 200 else {
            throw CommandError.failure(String(answer.text.prefix(300).prefix { !$0.isNewline }))
        }
        return answer.text
    }
}
