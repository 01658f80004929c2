import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport
import Testing

@testable import martletctl

/// Tests how arguments are converted before the parser sees them. `''` stands for an empty argument.
struct ArgumentFormTests {
    private func words(_ text: String, _ environment: [String: String] = [:], as tool: ToolName) throws -> [String] {
        let line = text.split(separator: " ").map { $0 == "''" ? "" : String($0) }
        return try ArgumentForm(line, tool: tool, environment: { environment[$0] }).arguments
    }

    private func form(_ text: String, _ environment: [String: String] = [:], as tool: ToolName = .martletctl) throws
        -> String
    {
        try words(text, environment, as: tool).map { $0.isEmpty ? "''" : $0 }.joined(separator: " ")
    }

    private func parse<Command: ParsableCommand>(_ text: String, _: Command.Type) throws -> Command {
        try #require(Martletctl.parseAsRoot(words(text, as: .martletctl)) as? Command)
    }

    @Test(
        "flags have pflag's forms, and may stand anywhere",
        arguments: [
            ("--endpoints a:1 get -w json foo", "get foo --write-out json --endpoints a:1"),
            ("get foo -wjson", "get foo --write-out json"), ("get foo -w=json", "get foo --write-out json"),
            ("get foo -w wrong", "get foo --write-out wrong"), ("get foo -- -w", "get foo -- -w"),
            ("watch foo --hex -- sh --hex", "watch foo --hex -- sh --hex"),
            ("get --prefix=true --keys-only=false foo", "get foo --prefix"),
            ("get foo --prefix --prefix=0", "get foo"), ("txn -iwjson", "txn --interactive --write-out json"),
            ("get --insecure-transport=false foo", "get foo --no-insecure-transport"),
            ("elect a -l=true", "elect a --listen"), ("get a --limit -1", "get a --limit=-1"),
            ("get a --password --", "get a --password=--"), ("get a --order=", "get a --order ''"),
            ("user add a --new-user-password -w", "user add a --new-user-password=-w"),
            ("get a --rev 0x1_0 --limit 010", "get a --rev 16 --limit 10"),
            ("put a b --lease 0x1", "put a b --lease 0x1"),
            ("--data-dir snapshot snapshot restore f", "snapshot restore f --data-dir snapshot"),
            ("--prefix get a", "get a --prefix"), ("check --prefix perf perf", "check perf --prefix perf"),
            ("snapshot --name=a --skip-hash-check restore f", "snapshot restore f --name a --skip-hash-check"),
            ("endpoint --cluster health", "endpoint health --cluster"), ("--version", "--version"),
            ("snapshot restore f --initial-memory-map-size 1 --timeout=1s", "snapshot restore f"),
            (#"--endpoints a,b get k --endpoints "c","d""#, "get k --endpoints a,b,c,d"),
        ])
    func flags(line: String, expected: String) throws {
        #expect(try form(line) == expected)
    }

    @Test(
        "only etcd's commands have short forms",
        arguments: [
            ("comp 1", "compaction 1"), ("compl bash", "completion bash"), ("t", "txn"), ("r l", "role list"),
            ("do c", "downgrade cancel"), ("mem rem 1", "member remove 1"), ("he lea g", "help lease grant"),
            ("dele a", nil), ("doc", nil), ("l", nil), ("snapshot s f", nil), ("endpoint h", nil), ("''", nil),
        ] as [(String, String?)])
    func shortForms(line: String, expected: String?) {
        #expect((try? form(line, as: .etcdctl)) == expected)
    }

    @Test func etcdutlHasItsOwnShortFormsAndNoEnvironment() throws {
        #expect(try form("s s f", ["ETCDCTL_WRITE_OUT": "json"], as: .etcdutl) == "snapshot status f")
        #expect(try form("ha f --rev 010", as: .etcdutl) == "hashkv f --rev 8")
    }

    @Test func environment() throws {
        let environment = ["ETCDCTL_ENDPOINTS": "b:2", "ETCDCTL_HEX": "true", "ETCDCTL_CLUSTER": "1"]

        #expect(try form("get foo", environment) == "get foo --hex --endpoints b:2")
        #expect(try form("--endpoints=a:1 get --hex=false foo", environment) == "get foo --endpoints a:1")
        #expect(try form("endpoint health", environment) == "endpoint health --hex --cluster --endpoints b:2")
        #expect(try form("get a --user=", ["ETCDCTL_USER": "x"]) == "get a --user ''")

        let error = #expect(throws: CommandError.self) { try form("get a", ["ETCDCTL_DEBUG": "yes"]) }
        #expect(error?.message.hasPrefix(#"invalid argument "yes" for ETCDCTL_DEBUG"#) == true)
    }

    @Test(
        "get reads objects if a flag says so",
        arguments: [
            ("get pods -A", "pods --all-namespaces"), ("get pods -w", "pods --watch"),
            ("get pods -wA", "pods --all-namespaces --watch"), ("get -w pods -n a", "pods --watch --namespace a"),
            ("get pods -w --hex", "pods --watch --hex"), ("-o=yaml get cm a", "cm a --output yaml"),
            ("get pods -lapp=web", "pods --selector app=web"), ("res get pods -w", "pods --watch"),
            ("res get pods -A -w json", "pods --all-namespaces --write-out json"),
        ])
    func objects(line: String, expected: String) throws {
        #expect(try form(line) == "resource get " + expected)
        _ = try parse(line, ResourceGetCommand.self)
    }

    @Test func otherwiseGetReadsKeys() throws {
        #expect(try form("get pods --password -n") == "get pods --password=-n")
        #expect(#expect(throws: CommandError.self) { try form("get pods -A --prefix") }?.code == .badArguments)
        for line in ["get pods -A", "get pods -w"] {
            #expect(#expect(throws: CommandError.self) { try form(line, as: .etcdctl) }?.code == .failure)
        }

        #expect(ObjectForm.advice(["cm/a"])?.hasSuffix("martletctl resource get cm a") == true)
        #expect(ObjectForm.advice(["/registry/pods"]) == nil)
        #expect(ObjectForm.advice(["foo"]) == nil)
    }

    @Test(
        "bench gives martlet-bench the options that it knows",
        arguments: [
            ("--endpoints a:1 --hex bench put --consistency s", "put --total 100000 --keep --endpoints a:1"),
            ("bench watch --seed=2 --sequential-keys --json", "watch --json --keep --endpoints 127.0.0.1:2379"),
            (
                "bench kube --duration 1s --endpoints a --insecure-transport=false --cacert c",
                "kube --duration 1s --endpoints https://a --cacert c"
            ),
            ("--endpoints a:1 bench compare --etcd e", "compare --etcd e"), ("bench -h", "--help"),
        ])
    func bench(line: String, expected: String) throws {
        #expect(try parse(line, BenchCommand.self).benchArguments().joined(separator: " ") == expected)
    }

    @Test("the help of a command leaves the global options to `options`")
    func globalOptions() {
        let help = Martletctl.helpMessage(for: PutCommand.self)
        #expect(help.contains("martletctl put KEY [VALUE]"))
        #expect(help.contains("--prev-kv"))
        #expect(!help.contains("--endpoints"))

        let options = OptionsCommand.helpMessage(includeHidden: true)
        #expect(DeclaredFlags.global.bySpelling.count > 20)
        for spelling in DeclaredFlags.global.bySpelling.keys { #expect(options.contains(spelling)) }
    }

    @Test("requests for help lose global flags, also those of the environment")
    func help() throws {
        let environment = ["ETCDCTL_ENDPOINTS": "b:2"]
        #expect(try form("--endpoints a:1 help", environment) == "help")
        #expect(try form("--endpoints a:1 help get", environment) == "help get")
        #expect(try form("--endpoints a:1", environment) == "")
        #expect(try form("--endpoints a:1 endpoint", environment) == "endpoint")
        #expect(try form("lease grant -h", environment) == "lease grant --help")
        #expect(try form("get help", environment) == "get help --endpoints b:2")
    }

    @Test("flags of etcdctl 3.5 and 3.6 are accepted, or refused with a reason")
    func refused() throws {
        func options(_ flags: String) throws -> GlobalOptions { try parse("get " + flags, GetCommand.self).global }

        let discovery = try options("-d b.c --insecure-discovery=false --cert ''")
        #expect(discovery.discoverySRV == "b.c")
        #expect(!discovery.insecureDiscovery)
        #expect(discovery.cert == "")

        for name in ["--max-recv-bytes", "--max-request-bytes"] {
            let error = #expect(throws: CommandError.self) { try options(name + "=-1").checkRefused() }
            #expect(error?.message.hasPrefix(name) == true)
        }
        try options("--discovery-srv-name x --max-recv-bytes 2147483647 --max-request-bytes 9").checkRefused()

        let given = try options("--auth-jwt-token x --max-recv-bytes 5").clientConfiguration()
        #expect(given.token == "x")
        #expect(given.receivedMessageBytesMax == 5)

        let unset = try options("").clientConfiguration()
        #expect(unset.token == nil)
        #expect(unset.receivedMessageBytesMax == Int(Int32.max))

        #expect(
            #expect(throws: CommandError.self) { try options("--endpoints=").endpointList() }?.code == .badConnection)
        #expect(try options("--endpoints=http://a:secret@b:1").endpointList() == ["http://a:xxxxx@b:1"])
    }

    @Test("an unknown command or flag gives an error with advice, and without the flag's value")
    func unknown() {
        func message(_ line: String) -> String? { #expect(throws: CommandError.self) { try form(line) }?.message }

        #expect(message("nonsense a")?.hasPrefix("unknown command \"nonsense\" for \"martletctl\"\nRun") == true)
        #expect(message("endpoint x")?.contains("\"martletctl endpoint\"") == true)
        #expect(message("get --pasword=secret") == "unknown flag: --pasword\nRun 'martletctl get --help' for usage.")
    }

    @Test(
        "a mistyped command gets a suggestion",
        arguments: [
            ("docter", "'martletctl doctor'"), ("doc", "'martletctl doctor'"), ("gte a", "'martletctl get'"),
            ("Backups", "'martletctl backup'"), ("member lsit", "'martletctl member list'"),
            ("health", "'martletctl endpoint health'"), ("nonsense", nil), ("lease x", nil), ("foo", nil),
        ] as [(String, String?)])
    func suggestion(line: String, meant: String?) throws {
        let message = try #require(#expect(throws: CommandError.self) { try form(line) }?.message)
        let suggestions = message.split(separator: "\n").dropFirst().dropLast().map(String.init)

        #expect(suggestions == (meant.map { ["Did you mean \($0)?"] } ?? []))
    }

    @Test("the help has every command in a group, and the doctor first")
    func groups() {
        #expect(Martletctl.configuration.ungroupedSubcommands.isEmpty)

        let lines = Martletctl.helpMessage().split(separator: "\n").drop { !$0.hasSuffix("SUBCOMMANDS:") }
        #expect(lines.first == "DIAGNOSIS SUBCOMMANDS:")
        #expect(lines.dropFirst().first?.hasPrefix("  doctor ") == true)
    }
}
