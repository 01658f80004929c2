import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport

/// The arguments and flags of `get`.
struct GetArguments: ParsableArguments {
    @Argument(
        help: ArgumentHelp("The key. A second argument is the end of a range, which is not included.", valueName: "key")
    )
    var words: [String] = []

    @Option(help: "Linearizable (l), or serializable (s), which needs no quorum but may return stale data.")
    var consistency = "l"

    @Option(help: "Order of the results: ASCEND or DESCEND.")
    var order = ""

    @Option(help: "Sort by CREATE, KEY, MODIFY, VALUE or VERSION.")
    var sortBy = ""

    @Option(help: "Maximum number of keys in the response; 0 for no limit.")
    var limit: Int64 = 0

    @Flag(help: "Get all keys that begin with KEY.")
    var prefix = false

    @Flag(help: "Get KEY and all keys after it.")
    var fromKey = false

    @Option(help: "The store revision to read at; 0 for the latest.")
    var rev: Int64 = 0

    @Flag(help: "Print only the keys.")
    var keysOnly = false

    @Flag(help: "Print only the number of keys. Requires -w fields.")
    var countOnly = false

    @Option(help: "Leave out keys modified before this revision.")
    var minModRev: Int64 = 0

    @Option(help: "Leave out keys modified after this revision.")
    var maxModRev: Int64 = 0

    @Option(help: "Leave out keys created before this revision.")
    var minCreateRev: Int64 = 0

    @Option(help: "Leave out keys created after this revision.")
    var maxCreateRev: Int64 = 0

    init() {}

    /// The request for these arguments. Throws etcdctl's error for invalid combinations.
    func request() throws(CommandError) -> Etcdserverpb_RangeRequest {
        if prefix && fromKey {
            throw .badArguments("`--prefix` and `--from-key` cannot be set at the same time, choose one")
        }
        if keysOnly && countOnly {
            throw .badArguments("`--keys-only` and `--count-only` cannot be set at the same time, choose one")
        }
        guard consistency == "l" || consistency == "s" else {
            throw .badFeature("unknown consistency flag \"\(consistency)\"")
        }

        var request = Etcdserverpb_RangeRequest()
        // etcdctl ignores any arguments after the second.
        let words = Array(words.prefix(2))
        (request.key, request.rangeEnd) = try keyRange(words, command: "get", prefix: prefix, fromKey: fromKey)
        request.serializable = consistency == "s"
        request.limit = limit
        request.revision = max(0, rev)
        request.keysOnly = keysOnly
        request.countOnly = countOnly
        request.minModRevision = minModRev
        request.maxModRevision = maxModRev
        request.minCreateRevision = minCreateRev
        request.maxCreateRevision = maxCreateRev

        switch order.uppercased() {
        case "": break
        case "ASCEND": request.sortOrder = .ascend
        case "DESCEND": request.sortOrder = .descend
        default: throw .badFeature("bad sort order \(order)")
        }

        switch sortBy.uppercased() {
        case "", "KEY": break
        case "CREATE": request.sortTarget = .create
        case "MODIFY": request.sortTarget = .mod
        case "VALUE": request.sortTarget = .value
        case "VERSION": request.sortTarget = .version
        default: throw .badFeature("bad sort target \(sortBy)")
        }

        // Keys are returned in ascending order anyway, so the server need not sort them.
        if request.sortTarget == .key, request.sortOrder == .ascend { request.sortOrder = .none }
        return request
    }
}

/// The arguments and flags of `put`.
struct PutArguments: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "The key. A second argument is the value; without it, the value is read from standard input.",
            valueName: "key"))
    var words: [String] = []

    @Option(help: "The ID of the lease to attach, in hexadecimal; 0 for none.")
    var lease = "0"

    @Flag(help: "Return the previous key-value pair.")
    var prevKv = false

    @Flag(help: "Keep the key's value.")
    var ignoreValue = false

    @Flag(help: "Keep the key's lease.")
    var ignoreLease = false

    init() {}

    /// The request for these arguments. `standardInput` provides a missing value.
    func request(standardInput: () -> [UInt8]?) throws(CommandError) -> Etcdserverpb_PutRequest {
        guard let key = words.first else {
            throw .badArguments("put command needs 1 argument and input from stdin or 2 arguments")
        }
        if ignoreValue, words.count > 1 {
            throw .badArguments("put command needs only 1 argument when 'ignore-value' is set")
        }

        var request = Etcdserverpb_PutRequest()
        request.key = Data(RawText.bytes(key))
        request.lease = try parseLease(lease, what: "lease ID")
        request.prevKv = prevKv
        request.ignoreValue = ignoreValue
        request.ignoreLease = ignoreLease

        if words.count > 1 {
            request.value = Data(RawText.bytes(words[1]))
        } else if !ignoreValue {
            guard let input = standardInput(), !input.isEmpty else {
                throw .badArguments("put command needs 1 argument and input from stdin or 2 arguments")
            }
            request.value = Data(input)
        }
        return request
    }
}

/// The arguments and flags of `del`.
struct DeleteArguments: ParsableArguments {
    @Argument(
        help: ArgumentHelp("The key. A second argument is the end of a range, which is not included.", valueName: "key")
    )
    var words: [String] = []

    @Flag(help: "Delete all keys that begin with KEY.")
    var prefix = false

    @Flag(help: "Delete KEY and all keys after it.")
    var fromKey = false

    @Flag(help: "Return the deleted key-value pairs.")
    var prevKv = false

    @Flag(help: "No effect: a second argument is the end of a range anyway.")
    var range = false

    init() {}

    /// The request for these arguments.
    func request() throws(CommandError) -> Etcdserverpb_DeleteRangeRequest {
        if prefix && fromKey {
            throw .badArguments("`--prefix` and `--from-key` cannot be set at the same time, choose one")
        }

        var request = Etcdserverpb_DeleteRangeRequest()
        (request.key, request.rangeEnd) = try keyRange(words, command: "del", prefix: prefix, fromKey: fromKey)
        request.prevKv = prevKv
        return request
    }
}

/// The key and the end of the range from a command's arguments. With `prefix`, an empty key means all keys.
func keyRange(
    _ words: [String], command: String, prefix: Bool, fromKey: Bool
) throws(CommandError) -> (key: Data, end: Data) {
    guard words.count == 1 || words.count == 2 else {
        throw .badArguments(
            "\(command) command needs one argument as key and an optional argument as range_end")
    }

    let key = RawText.bytes(words[0])
    if words.count == 2 {
        if prefix || fromKey {
            throw .badArguments(
                "too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
        }
        return (Data(key), Data(RawText.bytes(words[1])))
    }

    // A range end of one zero byte means that the range has no end.
    if fromKey || (prefix && key.isEmpty) { return (Data(key.isEmpty ? [0] : key), Data([0])) }
    return (Data(key), prefix ? Data(KeyRange.prefixEnd(key)) : Data())
}

/// Parses a lease ID in hexadecimal.
func parseLease(_ text: String, what: String) throws(CommandError) -> Int64 {
    guard let lease = Int64(text, radix: 16) else {
        throw .badArguments("bad \(what) (\(GoText.numberError(text, radix: 16))), expecting ID in Hex")
    }
    return lease
}

struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Get a key or a range of keys",
        usage: "martletctl get KEY [RANGE_END] [<options>]",
        discussion: """
            With a flag that only Kubernetes objects have, `martletctl get KIND` is `martletctl resource get KIND`: \
            -A, --all-namespaces, -n, --namespace, -o, --output, -l, --selector, --watch, --resource, \
            --storage-prefix, --chunk-size, or -w without a format.
            """)

    @OptionGroup var arguments: GetArguments
    @OptionGroup var global: GlobalOptions

    @Flag(help: "Print only the values. Requires -w simple.")
    var printValueOnly = false

    @Flag(help: "Receive the keys in parts, so that their size has no limit.")
    var stream = false

    func run() async throws {
        let request = try arguments.request()
        let printer = try global.printer()
        if arguments.countOnly, printer.format != .fields {
            throw CommandError.badArguments("--count-only is only for `--write-out=fields`")
        }
        if printValueOnly, printer.format != .simple {
            throw CommandError.badArguments("print-value-only is only for `--write-out=simple`")
        }

        let response = try await global.session { client in
            stream ? try await client.rangeInParts(request) : try await client.range(request)
        }
        Output.write(try printer.range(response, parts: printValueOnly ? .valueOnly : .keyAndValue))

        // A user who finds no key may have meant a kind of Kubernetes object, as in `get pods`.
        let mayMeanKind = response.count == 0 && !standsInForEtcd && !arguments.prefix && !arguments.fromKey
        if mayMeanKind, let advice = ObjectForm.advice(arguments.words) {
            Output.error(advice)
        }
    }
}

struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Put a key",
        usage: "martletctl put KEY [VALUE] [<options>]")

    @OptionGroup var arguments: PutArguments
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let request = try arguments.request(standardInput: { StandardInput.readAll(failure: .badArguments) })
        let printer = try global.printer()
        try global.checkSize(request)
        let response = try await global.session { client in try await client.put(request) }
        Output.write(try printer.put(response))
    }
}

struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "del", abstract: "Delete a key or a range of keys",
        usage: "martletctl del KEY [RANGE_END] [<options>]",
        discussion: "To delete a Kubernetes object by its kind and name, use `delete`.")

    @OptionGroup var arguments: DeleteArguments
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let request = try arguments.request()
        let printer = try global.printer()
        let response = try await global.session { client in
            let progress = ProgressDisplay(global)
            defer { progress.end() }

            // The deletion is one atomic request, so only its size and its duration can be shown.
            let observer =
                request.rangeEnd.isEmpty
                ? nil
                : progress.observe {
                    progress.update("deleting")
                    try await Task.pause(for: .milliseconds(200))
                    var keys = Etcdserverpb_RangeRequest()
                    keys.key = request.key
                    keys.rangeEnd = request.rangeEnd
                    keys.countOnly = true
                    keys.serializable = true
                    let count = try await client.range(keys).count
                    if count > 0 { progress.update("deleting", total: Int(count), unit: "keys") }
                }
            defer { observer?.cancel() }
            return try await client.deleteRange(request)
        }
        Output.write(try printer.delete(response))
    }
}

struct CompactionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compaction", abstract: "Drop the history before a revision",
        usage: "martletctl compaction REVISION [<options>]")

    @Argument(help: ArgumentHelp("The revision before which the history is dropped.", valueName: "revision"))
    var words: [String] = []

    @Flag(help: "Wait until the old revisions are deleted.")
    var physical = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("compaction command needs 1 argument") }
        guard let revision = Int64(words[0]) else {
            throw CommandError.failure(GoText.numberError(words[0], radix: 10))
        }

        // The output has one format, but etcdctl refuses an unknown one before it compacts.
        _ = try global.printer()

        var request = Etcdserverpb_CompactionRequest()
        request.revision = revision
        request.physical = physical
        _ = try await global.session { client in try await client.compact(request) }
        Output.write(Array("compacted revision \(revision)\n".utf8))
    }
}
