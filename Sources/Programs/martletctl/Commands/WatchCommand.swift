import ArgumentParser
import FoundationEssentials
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport

/// The arguments and flags of `watch`, on the command line and in interactive mode.
struct WatchArguments: ParsableArguments {
    @Argument(help: "The key.")
    var key: String?

    @Argument(help: "The end of the range (not included).")
    var end: String?

    @Option(help: "The first revision to watch; 0 for new events only.")
    var rev: Int64 = 0

    @Flag(help: "Watch all keys that begin with KEY.")
    var prefix = false

    @Flag(help: "Also print the previous key-value pair for each event.")
    var prevKv = false

    @Flag(help: "Request regular progress notifications from the server.")
    var progressNotify = false

    @Argument(parsing: .postTerminator, help: "A command to run for each event.")
    var command: [String] = []

    /// The request for these arguments. If no key is given, the key and the range end come from `ETCDCTL_WATCH_KEY` and
    /// `ETCDCTL_WATCH_RANGE_END`.
    func request(environment: (String) -> String?) throws(CommandError) -> Etcdserverpb_WatchCreateRequest {
        var words = [key, end].compactMap { $0 }
        if words.isEmpty, let key = environment("ETCDCTL_WATCH_KEY"), !key.isEmpty {
            words = [key]
            if let end = environment("ETCDCTL_WATCH_RANGE_END"), !end.isEmpty { words.append(end) }
        }
        guard !words.isEmpty else { throw .badArguments("bad number of arguments") }
        if words.count > 1, prefix { throw .badArguments("`range_end` and `--prefix` are mutually exclusive") }

        var request = Etcdserverpb_WatchCreateRequest()
        (request.key, request.rangeEnd) = try keyRange(
            words, command: "watch", prefix: prefix, fromKey: false)
        request.startRevision = rev
        request.prevKv = prevKv
        request.progressNotify = progressNotify
        return request
    }
}

struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch", abstract: "Watch a key or a range of keys",
        usage: "martletctl watch KEY [RANGE_END] [<options>] [-- COMMAND ...]")

    @Flag(
        name: .shortAndLong, inversion: .prefixedNo, help: "Read watch and progress commands from standard input.")
    var interactive = false

    @OptionGroup var arguments: WatchArguments
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let printer = try global.printer()
        if printer.format == .table { throw printer.unsupported }
        ConnectionFailures.printAsTheyHappen()

        if interactive {
            try await global.withClient { client in
                let watcher = Watcher(client: client, printer: printer)
                try await readCommands(watcher)
            }
            return
        }

        let request = try arguments.request(environment: Environment.value)
        let command = arguments.command
        try await global.withClient { client in
            let watcher = Watcher(client: client, printer: printer)
            await watcher.add(request, command: command)
            try await watcher.run()
        }
    }

    /// Reads `watch ...` and `progress` lines. The end of input ends the command with exit code 3, as in etcdctl.
    private func readCommands(_ watcher: Watcher) async throws {
        let running = Task {
            do { try await watcher.run() } catch let error as CommandError {
                // After the end of input the main task reports the error.
                if Task.isCancelled { return }
                Output.error("Error: \(error.message)")
                Glibc.exit(error.code.rawValue)
            }
        }
        defer { running.cancel() }

        var input = StandardInput()
        while let line = input.nextLine() {
            let shown = String(decoding: line, as: UTF8.self)
            let words = (TxnGrammar.words(line) ?? []).map(RawText.string)
            switch words.first {
            case "watch":
                if words.count < 2, (Environment.value("ETCDCTL_WATCH_KEY") ?? "").isEmpty {
                    Output.error("Invalid command \(shown) (command type or key is not provided)")
                    continue
                }
                do {
                    let scan = try FlagScan(Array(words.dropFirst()), flags: DeclaredFlags(of: WatchArguments.self))
                    let parsed = try WatchArguments.parse(scan.arguments())
                    await watcher.add(try parsed.request(environment: Environment.value), command: parsed.command)
                } catch let error as CommandError {
                    Output.error("Invalid command \(shown) (\(error.message))")
                } catch {
                    Output.error("Invalid command \(shown) (\(WatchArguments.message(for: error)))")
                }
            case "progress": await watcher.requestProgress()
            case nil: Output.error("Invalid command: \(shown) (watch and progress supported)")
            default: Output.error("Invalid command \(shown) (only support watch)")
            }
        }
        throw CommandError.invalidInput("error reading watch request line: EOF")
    }
}

/// Runs watches on one stream and prints their events. If the stream fails, it opens another, and resumes each watch
/// after the last revision that the watch has delivered.
private actor Watcher {
    private struct Watch {
        var request: Etcdserverpb_WatchCreateRequest
        var command: [String]
    }

    private let client: EtcdClient
    private let printer: Printer
    private var watches: [Watch] = []
    /// Watches on the current stream that wait for their `created` response, in the order of their requests.
    private var pending: [Int] = []
    /// Maps the server's watch IDs of the current stream to indexes in `watches`.
    private var indexesByWatchID: [Int64: Int] = [:]
    private var stream: EtcdClient.WatchStream?
    /// The continuation of `run` while it waits for the first watch, as in interactive mode.
    private var waiter: CheckedContinuation<Void, Never>?

    init(client: EtcdClient, printer: Printer) {
        self.client = client
        self.printer = printer
    }

    /// Adds a watch. Requests it at once if the stream is open.
    func add(_ request: Etcdserverpb_WatchCreateRequest, command: [String]) async {
        watches.append(Watch(request: request, command: command))
        waiter?.resume()
        waiter = nil
        if let stream { await create(watches.count - 1, on: stream) }
    }

    /// Requests a progress notification.
    func requestProgress() async {
        guard let stream else { return }
        var request = Etcdserverpb_WatchRequest()
        request.progressRequest = Etcdserverpb_WatchProgressRequest()
        try? await stream.send(request)
    }

    /// Prints events until the server cancels a watch, which gives exit code 5, or refuses the call.
    func run() async throws {
        if watches.isEmpty { await withCheckedContinuation { waiter = $0 } }

        while true {
            do {
                let stream = try await client.watchStream()
                self.stream = stream
                pending = []
                indexesByWatchID = [:]
                for index in watches.indices { await create(index, on: stream) }
                for try await response in stream { try handle(response) }
            } catch let error as ClientError {
                if error.isRefusal { throw CommandError.failure(error.description) }
            }
            stream = nil
            try await Task.pause(for: .milliseconds(200))
        }
    }

    private func create(_ index: Int, on stream: EtcdClient.WatchStream) async {
        pending.append(index)
        var request = Etcdserverpb_WatchRequest()
        request.createRequest = watches[index].request
        // If sending fails, the stream is broken, and its reader gets the error.
        try? await stream.send(request)
    }

    private func handle(_ response: Etcdserverpb_WatchResponse) throws {
        if response.created, !pending.isEmpty {
            let index = pending.removeFirst()
            indexesByWatchID[response.watchID] = index
            // A watch for new events gets a fixed start revision, so that it misses no event during a reconnection.
            if watches[index].request.startRevision == 0 {
                watches[index].request.startRevision = response.header.revision + 1
            }
            if !response.canceled { return }
        }

        if response.canceled {
            Output.error("watch was canceled (\(response.reasonOfCancellation))")
            if printer.format != .simple { Output.write(try printer.watch(response)) }
            throw CommandError(.interrupted, "watch is canceled by the server")
        }

        // The start revision advances, so that a new stream does not repeat the events.
        let index = indexesByWatchID[response.watchID]
        if let index, response.deliveredRevision >= watches[index].request.startRevision, !response.fragment {
            watches[index].request.startRevision = response.deliveredRevision + 1
        }

        let isProgress = response.events.isEmpty && response.header.revision != 0
        // A progress response that names no watch applies to all watches of the stream, and is printed for each.
        let copies = isProgress && index == nil ? indexesByWatchID.count : 1
        for _ in 0..<copies {
            if isProgress { Output.write(Array("progress notify: \(response.header.revision)\n".utf8)) }
            Output.write(try printer.watch(response))
        }

        guard let index, !watches[index].command.isEmpty else { return }
        for event in response.events {
            try EventCommand.run(watches[index].command, event: event, revision: response.header.revision)
        }
    }
}

extension ClientError {
    /// True if a stream would end in the same way on the next connection. Stopping servers and broken connections end a
    /// stream with various other codes.
    var isRefusal: Bool {
        [.permissionDenied, .unauthenticated, .invalidArgument, .unimplemented, .failedPrecondition, .cancelled]
            .contains(code)
    }
}

extension Etcdserverpb_WatchResponse {
    /// The watch has delivered everything up to this revision. The header is further ahead while a watch catches up.
    var deliveredRevision: Int64 { events.last?.kv.modRevision ?? header.revision }

    var reasonOfCancellation: String {
        if compactRevision != 0 { return "etcdserver: mvcc: required revision has been compacted" }
        if !cancelReason.isEmpty { return cancelReason }
        return "etcdserver: mvcc: required revision is a future revision"
    }
}

/// Runs the command of `watch ... -- command` for one event.
private enum EventCommand {
    /// Runs a command from `PATH` with the event in its environment, and waits for it. Throws if it cannot be started
    /// or fails.
    static func run(_ command: [String], event: Mvccpb_Event, revision: Int64) throws(CommandError) {
        let variables = [
            "ETCD_WATCH_REVISION": "\(revision)", "ETCD_WATCH_EVENT_TYPE": "\"\(Printer.kind(event))\"",
            "ETCD_WATCH_KEY": GoText.quoted(event.kv.key), "ETCD_WATCH_VALUE": GoText.quoted(event.kv.value),
        ]

        let failure: String?
        do {
            let status = try ChildCommand.run(command, variables: variables)
            failure = status == 0 ? nil : "exit status \(status)"
        } catch {
            failure = error.message
        }

        if let failure {
            Output.error("command \(GoText.quoted(command.joined(separator: " "))) error (\(failure))")
            throw .failure("")
        }
    }
}
