import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletTransportSecurity
import NIOCore
import RemoteStore

/// The defaults that differ between workloads. They are chosen so that a workload takes seconds on a small machine.
protocol LoadDefaults {
    static var clients: Int { get }
    static var rate: Double { get }
}

extension LoadDefaults {
    static var clients: Int { 100 }
    static var rate: Double { 0 }
}

enum StandardDefaults: LoadDefaults {}

/// The options of every workload.
struct LoadOptions<Defaults: LoadDefaults>: ParsableArguments {
    @Option(help: "Endpoints, separated by commas; connections use them in turn.")
    var endpoints = "127.0.0.1:2379"

    @Option(help: "PEM file with the certificate authorities that verify the server.")
    var cacert: String?

    @Option(help: "PEM file with the client's TLS certificate.")
    var cert: String?

    @Option(help: "PEM file with the client's TLS key.")
    var key: String?

    @Flag(name: .customLong("insecure-skip-tls-verify"), help: "Do not verify the server's certificate.")
    var insecureSkipTLSVerify = false

    @Option(help: "Number of connections to all endpoints together.")
    var conns = 10

    @Option(help: "Calls in flight on each connection.")
    var clients = Defaults.clients

    @Option(help: "Time to measure.")
    var duration = GoDuration.seconds(10)

    @Option(help: "Calls to measure, instead of --duration.")
    var total: Int?

    @Option(help: "Time to run before measuring.")
    var warmUp = GoDuration.seconds(1)

    @Option(help: "Limit of calls per second; 0 for none.")
    var rate = Defaults.rate

    @Option(help: "Event loops of the load generator.")
    var loops = 1

    @Option(help: "Process IDs of the server, separated by commas, to report its CPU time and memory.")
    var serverPid = ""

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard conns > 0, clients > 0, loops > 0, (total ?? 1) > 0 else {
            throw ValidationError("--conns, --clients, --loops and --total must be positive")
        }
        guard rate >= 0 else { throw ValidationError("--rate must not be negative") }
        guard (cert == nil) == (key == nil) else { throw ValidationError("--cert and --key belong together") }
    }

    /// The amount of load. The other option groups add keys and values.
    var settings: LoadSettings {
        var settings = LoadSettings()
        settings.clients = clients
        settings.total = total
        settings.duration = total == nil ? .nanoseconds(duration.nanoseconds) : nil
        settings.warmUp = .nanoseconds(warmUp.nanoseconds)
        settings.rate = rate
        return settings
    }

    private func target() throws(CommandError) -> BenchTarget {
        var parsed: [Endpoint] = []
        for text in endpoints.split(separator: ",") {
            guard let endpoint = Endpoint(String(text)) else { throw .badArguments("bad endpoint \"\(text)\"") }
            parsed.append(endpoint)
        }
        guard !parsed.isEmpty else { throw .badArguments("--endpoints names no endpoint") }

        var target = BenchTarget(endpoints: parsed)
        if cacert != nil || cert != nil || parsed.contains(where: { $0.security == .tls }) {
            var tls = TLSConfiguration.client(trustedCAFile: cacert, certificateFile: cert, keyFile: key)
            tls.applicationProtocols = ["h2"]
            tls.insecureSkipVerify = insecureSkipTLSVerify
            target.tls = tls
        }

        target.connections = conns
        target.loops = loops
        for text in serverPid.split(separator: ",") {
            guard let pid = Int32(text), ProcessUsage(pid: pid) != nil else {
                throw .badArguments("--server-pid: /proc has no process \(text)")
            }
            target.serverPIDs.append(pid)
        }

        target.progress = json ? .onTerminal() : .onStandardError()
        return target
    }

    /// Runs a workload and prints its report. Fails when the report has failures.
    ///
    /// - Parameter removesKeys: delete the keys under `KeySpace.root` afterwards, also after an error or interrupt.
    func run(
        removesKeys: Bool, _ workload: (BenchTarget) async throws(CommandError) -> BenchReport
    ) async throws(CommandError) {
        let target = try target()
        var report: BenchReport
        do throws(CommandError) { report = try await workload(target) } catch {
            if removesKeys { try? await SimpleWorkloads.removeKeys(target) }
            Interruption.endIfRaised()
            throw error
        }

        do throws(CommandError) {
            if removesKeys { try await SimpleWorkloads.removeKeys(target) }
        } catch {
            report.addFailedCleanUp(error)
        }
        Interruption.endIfRaised()

        Output.write(Array((json ? report.json.prettyPrinted + "\n" : report.text()).utf8))
        if let failure = report.failures.first { throw .failure(failure) }
        if report.result.calls == 0, report.result.errors > 0 {
            throw .failure("no call succeeded: \(report.result.errorTexts.joined(separator: "; "))")
        }
    }
}

/// The options of workloads that put keys under `KeySpace.root`.
struct ValueOptions: ParsableArguments {
    @Option(help: "Size of each value, bytes.")
    var valSize = 256

    @Flag(help: "Leave the workload's keys in the store.")
    var keep = false

    func validate() throws {
        if valSize < 0 { throw ValidationError("--val-size must not be negative") }
    }
}

/// The options of workloads that choose among many keys.
struct KeyOptions: ParsableArguments {
    @Option(help: "Digits of each key after the prefix \(String(decoding: KeySpace.prefix, as: UTF8.self)).")
    var keySize = 8

    @Option(help: "Number of different keys.")
    var keySpaceSize = 100_000

    @Flag(help: "Use the keys in order instead of at random.")
    var sequentialKeys = false

    @Option(help: "Seed of the random choices.")
    var seed: UInt64 = 1

    func validate() throws {
        if KeySpace(count: keySpaceSize, digits: keySize, isSequential: true, seed: seed) == nil {
            throw ValidationError("--key-size \(keySize) is too small for \(keySpaceSize) different keys")
        }
    }

    /// Returns `settings` with these key options applied.
    func applied(to settings: LoadSettings) -> LoadSettings {
        var settings = settings
        settings.keyDigits = keySize
        settings.keyCount = keySpaceSize
        settings.isSequential = sequentialKeys
        settings.seed = seed
        return settings
    }
}

/// The option of workloads that read.
struct ReadOptions: ParsableArguments {
    @Option(help: "Linearizable (l) or serializable (s) reads.")
    var consistency = "l"

    var isSerializable: Bool { consistency == "s" }

    func validate() throws {
        guard consistency == "l" || consistency == "s" else {
            throw ValidationError("--consistency takes l or s, not \"\(consistency)\"")
        }
    }
}
