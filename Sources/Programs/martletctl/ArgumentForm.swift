import ArgumentParser

/// Converts etcdctl's argument syntax to the syntax that ArgumentParser accepts.
extension GlobalOptions {
    /// The long names of the global flags that take a value.
    static let valueNames = [
        "endpoints", "write-out", "dial-timeout", "command-timeout", "keepalive-time", "keepalive-timeout", "cert",
        "key", "cacert", "user", "password", "auth-jwt-token", "discovery-srv", "discovery-srv-name",
        "max-request-bytes", "max-recv-bytes",
    ]
    /// The long names of the global flags that take no value.
    static let switchNames = ["hex", "debug", "insecure-transport", "insecure-skip-tls-verify", "insecure-discovery"]

    /// Flags for which an empty value means that the flag is not given.
    private static let emptyNames: Set<String> = [
        "cert", "key", "cacert", "user", "password", "auth-jwt-token", "discovery-srv", "discovery-srv-name",
    ]

    /// Command-specific flags that take no value. Like global flags, they may be written as `--prefix=true`.
    private static let commandSwitchNames: Set<String> = [
        "prefix", "prev-kv", "from-key", "keys-only", "count-only", "print-value-only", "ignore-value",
        "ignore-lease", "interactive", "progress-notify", "physical", "once", "keys", "cluster", "learner", "range",
        "skip-hash-check", "mark-compacted", "all-namespaces", "watch", "no-password", "detail", "no-dest-prefix",
        "dest-insecure-transport", "auto-compact", "auto-defrag",
    ]

    /// Flags that the parser itself answers.
    private static let parserNames: Set<String> = ["help", "version", "generate-completion-script", "-completion"]

    /// Flags with a negative form: `--flag=false` differs from a missing flag.
    private static let invertedNames: Set<String> = [
        "insecure-transport", "insecure-discovery", "mark-compacted", "interactive", "dest-insecure-transport",
    ]

    /// Converts command-line arguments. Global flags before the command move to its end, but stay before `--`. A
    /// request for help drops the global flags. `--flag=true` becomes `--flag`; `--flag=false` is removed. Flags from
    /// the environment are added.
    static func arrange(_ arguments: [String], environment: (String) -> String?) -> [String] {
        let head = Array(arguments.prefix { $0 != "--" })
        let tail = arguments.dropFirst(head.count)
        var own: [String] = []
        var global: [String] = []
        var given: Set<String> = []
        var early: [String] = []
        var rest = head[...]
        while let argument = rest.popFirst() {
            guard argument.hasPrefix("-"), argument != "-" else {
                own.append(argument)
                continue
            }
            let (name, value) = parts(argument)
            if let name, valueNames.contains(name) {
                given.insert(name)
                if let value = value ?? rest.popFirst() {
                    global += valueForm(name, value)
                } else {
                    own.append(argument)
                }
            } else if let name, ["make-mirror", "check"].contains(own.first), name == "prefix" || value == "" {
                // In these commands `--prefix` takes a value. The parser accepts an empty value only as a separate
                // argument.
                own += value == "" ? ["--\(name)", ""] : [argument]
            } else if let name, switchNames.contains(name) || commandSwitchNames.contains(name) {
                given.insert(name)
                let target = switchForm(name, value)
                if switchNames.contains(name) {
                    global += target
                } else if CommandTree.isGroup(own) {
                    early += target
                } else {
                    own += target
                }
            } else if let name, CommandTree.isGroup(own), !parserNames.contains(name) {
                early += [argument] + (value == nil ? rest.popFirst().map { [$0] } ?? [] : [])
            } else if argument.hasPrefix("-l"), argument.count > 2 {
                // The parser would read `-lapp=web` as a long option with a value.
                own += ["-l", String(argument.dropFirst(2))]
            } else {
                own.append(argument)
            }
        }
        for name in valueNames + switchNames where !given.contains(name) {
            let variable = "ETCDCTL_" + name.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
            guard let value = environment(variable), !value.isEmpty else { continue }
            global += switchNames.contains(name) ? switchForm(name, value) : valueForm(name, value)
        }
        // etcdctl accepts the flags of a command before its name.
        own += early
        return own + (CommandTree.asksForHelp(own) ? [] : global) + tail
    }

    /// The long name of a flag, and its value if both are one argument. Also recognises the short flags `-w` and `-d`.
    private static func parts(_ argument: String) -> (name: String?, value: String?) {
        for (short, name) in [("-w", "write-out"), ("-d", "discovery-srv")]
        where argument.hasPrefix(short) && !argument.hasPrefix("--") {
            let value = argument.dropFirst(2)
            return (name, value.isEmpty ? nil : String(value.first == "=" ? value.dropFirst() : value))
        }
        guard argument.hasPrefix("--") else { return (nil, nil) }
        let parts = argument.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        return (parts.first.map(String.init), parts.count == 2 ? String(parts[1]) : nil)
    }

    private static func valueForm(_ name: String, _ value: String) -> [String] {
        guard value.isEmpty else { return ["--\(name)=\(value)"] }
        if emptyNames.contains(name) { return [] }
        // The parser accepts no empty value. For `,` the client reports that there is no endpoint.
        return name == "endpoints" ? ["--endpoints=,"] : ["--\(name)="]
    }

    private static func switchForm(_ name: String, _ value: String?) -> [String] {
        switch value {
        case nil, "true", "1", "t", "T", "TRUE", "True": ["--\(name)"]
        case "false", "0", "f", "F", "FALSE", "False":
            invertedNames.contains(name) ? ["--no-\(name)"] : []
        case let value?: ["--\(name)=\(value)"]
        }
    }
}
