import ArgumentParser
import Client
import Primitives
import Testing
import ToolSupport

@testable import martletctl

/// Tests how arguments are converted before the parser sees them: `-w`, short flags, empty values and requests for
/// help.
struct ArgumentFormTests {
    private func arrange(_ text: String, _ environment: [String: String] = [:]) -> [String] {
        GlobalOptions.arrange(
            text.split(separator: " ").map { $0 == "''" ? "" : String($0) }, environment: { environment[$0] })
    }

    @Test(
        "-w is always --write-out",
        arguments: [
            ("get foo -w json", "get foo --write-out=json"), ("get foo -w wrong", "get foo --write-out=wrong"),
            ("get -w pods x", "get x --write-out=pods"), ("get foo -wjson", "get foo --write-out=json"),
            ("get foo -w=json", "get foo --write-out=json"), ("get pods -w", "get pods -w"),
            ("res get pods -A -w json", "res get pods -A --write-out=json"),
            ("--hex res get pods --watch", "res get pods --watch --hex"), ("get foo -- -w", "get foo -- -w"),
            ("get foo -w x -- -A", "get foo --write-out=x -- -A"),
        ])
    func writeOut(line: String, expected: String) {
        #expect(arrange(line).joined(separator: " ") == expected)
    }

    @Test(
        "the flags of a command may come before its name",
        arguments: [
            ("--data-dir d snapshot restore f", "snapshot restore f --data-dir d"),
            ("--prefix get a", "get a --prefix"),
            ("snapshot --name=a --skip-hash-check restore f", "snapshot restore f --name=a --skip-hash-check"),
            ("endpoint --cluster health", "endpoint health --cluster"), ("--version", "--version"),
        ])
    func earlyFlags(line: String, expected: String) {
        #expect(arrange(line).joined(separator: " ") == expected)
    }

    @Test("the value of a short flag may follow without a blank")
    func attachedValues() throws {
        let get = try ResourceGetCommand.parse(arrange("pods -oyaml -nkube-system -lapp=web -A"))
        #expect(get.output == .yaml && get.options.namespace == "kube-system" && get.selector == "app=web")
        #expect(get.allNamespaces && get.words == ["pods"])
    }

    @Test("the help of a command leaves the global options to `options`")
    func globalOptions() {
        let help = Martletctl.helpMessage(for: PutCommand.self)
        #expect(help.contains("martletctl put KEY [VALUE]") && help.contains("--prev-kv"))
        #expect(!help.contains("--endpoints"))
        let options = OptionsCommand.helpMessage(includeHidden: true)
        for name in GlobalOptions.valueNames + GlobalOptions.switchNames { #expect(options.contains("--\(name)")) }
    }

    @Test("requests for help lose global flags, also those of the environment")
    func help() {
        let environment = ["ETCDCTL_ENDPOINTS": "b:2"]
        #expect(arrange("--endpoints a:1 help", environment) == ["help"])
        #expect(arrange("--endpoints a:1 help get", environment) == ["help", "get"])
        #expect(arrange("--endpoints a:1", environment) == [])
        #expect(arrange("--endpoints a:1 endpoint", environment) == ["endpoint"])
        #expect(arrange("lease grant -h", environment) == ["lease", "grant", "-h"])
        #expect(arrange("get help", environment) == ["get", "help", "--endpoints=b:2"])
    }

    @Test func emptyValues() {
        #expect(arrange("get a --cert '' --endpoints ''") == ["get", "a", "--endpoints=,"])
        #expect(arrange("get a --user=", ["ETCDCTL_USER": "x"]) == ["get", "a"])
    }

    @Test("flags of etcdctl 3.5 and 3.6 are accepted, or refused with a reason")
    func refused() throws {
        #expect(
            arrange("get a -d b.c --insecure-discovery=false") == [
                "get", "a", "--discovery-srv=b.c", "--no-insecure-discovery",
            ])
        #expect(arrange("get a", ["ETCDCTL_DISCOVERY_SRV": "b.c"]) == ["get", "a", "--discovery-srv=b.c"])
        for (line, text) in [
            ("get --max-recv-bytes=-1", "--max-recv-bytes"),
            ("get --max-request-bytes=-1", "--max-request-bytes"),
        ] {
            let options = try GlobalOptions.parse(Array(arrange(line).dropFirst()))
            let error = #expect(throws: CommandError.self) { try options.checkRefused() }
            #expect(error?.message.hasPrefix(text) == true)
        }
        let accepted =
            "get --insecure-discovery --discovery-srv-name x --max-recv-bytes 2147483647 --max-request-bytes 9"
        try GlobalOptions.parse(Array(arrange(accepted).dropFirst())).checkRefused()

        let line = "get --auth-jwt-token x --max-recv-bytes 5"
        let given = try GlobalOptions.parse(Array(arrange(line).dropFirst())).clientConfiguration()
        #expect(given.token == "x" && given.receivedMessageBytesMax == 5)
        let unset = try GlobalOptions.parse(Array(arrange("get").dropFirst())).clientConfiguration()
        #expect(unset.token == nil && unset.receivedMessageBytesMax == Int(Int32.max))
    }

    @Test("an unknown command gives an error with advice")
    func unknownCommands() {
        #expect(CommandTree.problem(["get", "nonsense"]) == nil)
        #expect(CommandTree.problem(["help", "nonsense"]) == nil)
        #expect(CommandTree.problem(["endpoint"]) == nil)
        let unknown = CommandTree.problem(["nonsense", "a"])
        #expect(unknown?.message.hasPrefix("unknown command \"nonsense\" for \"martletctl\"\nRun") == true)
        #expect(CommandTree.problem(["endpoint", "x"])?.message.contains("\"martletctl endpoint\"") == true)
        #expect(CommandTree.problem(["bench", "put"])?.message.contains("use the command martlet-bench") == true)
    }
}
