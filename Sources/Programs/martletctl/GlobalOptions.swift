import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import SwiftProtobuf

/// The flags of all commands, with etcdctl's names, forms and defaults. This is the only place that defines them.
///
/// A missing flag takes its value from the environment: `ETCDCTL_` and the flag's name in capitals, with `_` for `-`.
/// `checkRefused` rejects values that are out of range. `martletctl options` lists these flags; the help of single
/// commands does not.
struct GlobalOptions: ParsableArguments, Sendable {
    @Option(help: .global("Endpoints, separated by commas; may be repeated."))
    var endpoints = "127.0.0.1:2379"

    @Option(
        name: [.customShort("w"), .long], help: .global("Output format: simple, json, fields, table or protobuf."),
        completion: .list(OutputFormat.allCases.map(\.rawValue)))
    var writeOut = "simple"

    @Flag(help: .global("Print keys and values as hexadecimal escapes."))
    var hex = false

    @Flag(help: .global("Print connection errors to stderr."))
    var debug = false

    @Option(help: .global("Time limit for connecting."))
    var dialTimeout = GoDuration.seconds(2)

    @Option(help: .global("Time limit for a command, not counting the time to connect."))
    var commandTimeout = GoDuration.seconds(5)

    @Option(help: .global("Idle time before a ping. Values below 10s count as 10s, and 0 turns pings off."))
    var keepaliveTime = GoDuration.seconds(2)

    @Option(help: .global("Time limit for the response to a ping."))
    var keepaliveTimeout = GoDuration.seconds(6)

    @Option(help: .global("PEM file with the client's TLS certificate."), completion: .file())
    var cert = ""

    @Option(help: .global("PEM file with the client's TLS key."), completion: .file())
    var key = ""

    @Option(help: .global("PEM file with the certificate authorities that verify servers."), completion: .file())
    var cacert = ""

    @Flag(inversion: .prefixedNo, help: .global("Connect without TLS to endpoints without https://."))
    var insecureTransport = true

    @Flag(name: .customLong("insecure-skip-tls-verify"), help: .global("Do not verify the server's certificate."))
    var insecureSkipTLSVerify = false

    @Option(help: .global("User name, or NAME:PASSWORD."))
    var user = ""

    @Option(help: .global("The user's password."))
    var password = ""

    @Option(help: .global("Authentication token for every call."))
    var authJwtToken = ""

    @Option(
        name: [.customShort("d"), .customLong("discovery-srv")],
        help: .global("Domain whose SRV records name the endpoints."))
    var discoverySRV = ""

    @Option(name: .customLong("discovery-srv-name"), help: .global("Service name in SRV records; used with -d."))
    var discoverySRVName = ""

    @Flag(inversion: .prefixedNo, help: .global("Accept insecure SRV records; used with -d."))
    var insecureDiscovery = true

    @Option(help: .global("Size limit of a request, in bytes; 0 for none."))
    var maxRequestBytes = 0

    @Option(help: .global("Size limit of a response, in bytes; 0 for 2147483647, the maximum."))
    var maxRecvBytes = 0

    init() {}

    /// The printer for the chosen format.
    func printer() throws(CommandError) -> Printer {
        guard let format = OutputFormat(rawValue: writeOut) else {
            throw .badFeature("unsupported output format")
        }
        return Printer(format: format, isHex: hex)
    }

    /// Throws if a flag has a value that is out of range.
    func checkRefused() throws(CommandError) {
        if maxRecvBytes < 0 { throw .badArguments("--max-recv-bytes must not be negative") }
        if maxRequestBytes < 0 { throw .badArguments("--max-request-bytes must not be negative") }
    }

    /// Throws etcdctl's error for a request that exceeds `--max-request-bytes`.
    func checkSize(_ request: some Message) throws(CommandError) {
        guard maxRequestBytes > 0, let bytes = try? request.serializedData().count, bytes > maxRequestBytes else {
            return
        }
        throw .failure("trying to send message larger than max (\(bytes) vs. \(maxRequestBytes))")
    }

    /// Masks the password in a URL, so that it is not printed. This is safe, because the client ignores such a
    /// password.
    private static func withoutPassword(_ url: String) -> String {
        guard url.hasPrefix("http"), let at = url.lastIndex(of: "@") else { return url }
        let colons: [String.Index] = url[..<at].indices.filter { url[$0] == ":" }
        return colons.count < 2 ? url : "\(url[...colons[1]])xxxxx\(url[at...])"
    }

    /// The endpoints in the given order, or those of the SRV records.
    func endpointList() throws(CommandError) -> [String] {
        if discoverySRV.isEmpty {
            let list = endpoints.split(separator: ",").map(\.trimmed).filter { !$0.isEmpty }
            // An empty list is an error, because a health check of no endpoints would pass.
            if list.isEmpty { throw CommandError(.badConnection, "etcdclient: no available endpoints") }
            return standsInForEtcd ? list : list.map(Self.withoutPassword)
        }

        let records: [ServiceRecord]
        do throws(NameLookup.Failure) {
            records = try NameLookup.servers(of: .clients, name: discoverySRVName, domain: discoverySRV)
        } catch { throw .failure(error.description) }

        var list: [String] = []
        for url in records.map(\.url) {
            if url.isSecure || insecureDiscovery {
                list.append(url.description)
            } else {
                Output.error("ignoring discovered insecure endpoint \"\(url)\"")
            }
        }
        if list.isEmpty { throw .failure("the SRV records of \(discoverySRV) name no endpoint with TLS") }
        return list
    }
}

extension ArgumentHelp {
    /// Completion scripts contain only visible options, so the options are visible while a script is generated.
    private static let showsGlobalOptions = RawText.commandLine().contains {
        $0.hasPrefix("compl") || $0.hasPrefix("--generate-completion-script")
    }

    /// The help of a global option, which only `martletctl options` shows.
    fileprivate static func global(_ text: String) -> ArgumentHelp {
        ArgumentHelp(text, visibility: showsGlobalOptions ? .default : .hidden)
    }
}

/// Lists the global options.
struct OptionsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "options", abstract: "List the global options, such as endpoints and certificates",
        usage: "martletctl options",
        discussion: """
            The environment sets them as well: ETCDCTL_ENDPOINTS for --endpoints, and so on. If neither names an \
            endpoint, a host configured by `martletctl setup` uses its own member.
            """)

    @OptionGroup var global: GlobalOptions

    func run() { Output.write(Array((Self.helpMessage(includeHidden: true) + "\n").utf8)) }
}
