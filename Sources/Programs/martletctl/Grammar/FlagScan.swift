import MartletToolSupport

/// The arguments of one command, read by the rules of pflag, the flag parser of etcd's tools.
///
/// Flags and words may alternate, up to `--`. An option takes the next argument as its value, whatever it looks like. A
/// switch takes a value only after `=`. Short switches may be combined, and a short option's value may follow at once.
struct FlagScan {
    /// One occurrence of a flag, with its value.
    struct Given {
        var flag: DeclaredFlags.Flag
        /// "true" or "false" for a switch.
        var value: String
    }

    /// etcdctl's and etcdutl's options with integers.
    private static let integerNames: Set<String> = [
        "--limit", "--rev", "--min-mod-rev", "--max-mod-rev", "--min-create-rev", "--max-create-rev", "--ttl",
        "--max-txn-ops", "--max-request-bytes", "--max-recv-bytes", "--bump-revision",
    ]

    /// The positional arguments before `--`.
    var words: [String] = []
    var given: [Given] = []
    /// `--` and the arguments after it.
    var tail: [String] = []
    private let flags: DeclaredFlags

    /// - Parameter keepsUnknown: True to treat an unknown flag as a positional argument instead of an error.
    init(_ arguments: [String], flags: DeclaredFlags, keepsUnknown: Bool = false) throws(CommandError) {
        self.flags = flags
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            if argument == "--" {
                tail = [argument] + rest
                return
            }
            let isPositional = !Self.isFlag(argument) || (keepsUnknown && flags[Self.parts(argument).spelling] == nil)
            if isPositional {
                words.append(argument)
            } else if argument.utf8.starts(with: "--".utf8) {
                try readLong(argument, &rest)
            } else {
                try readShort(argument, &rest)
            }
        }
    }

    static func isFlag(_ argument: String) -> Bool { argument.utf8.first == UInt8(ascii: "-") && argument != "-" }

    /// The spelling of an argument's first flag, and the rest of the argument: `--rev` and `=1`, `-w` and `json`.
    static func parts(_ argument: String) -> (spelling: String, rest: String) {
        let scalars = argument.unicodeScalars
        let spelling = scalars.starts(with: "--".unicodeScalars) ? scalars.prefix { $0 != "=" } : scalars.prefix(2)
        return (String(spelling), String(scalars[spelling.endIndex...]))
    }

    /// The last value of a flag; nil if it is not given.
    func value(_ name: String) -> String? { given.last { $0.flag.name == name }?.value }

    /// Adds a flag. `source` names the flag or its environment variable in an error.
    mutating func add(_ flag: DeclaredFlags.Flag, _ value: String, source: String) throws(CommandError) {
        guard !flag.takesValue else { return given.append(Given(flag: flag, value: value)) }
        guard let isOn = GoText.bool(value) else {
            let text = GoText.quoted(value)
            throw .failure("invalid argument \(text) for \(source): strconv.ParseBool: parsing \(text): invalid syntax")
        }

        given.removeAll { $0.flag.name == flag.name }
        given.append(Given(flag: flag, value: "\(isOn)"))
    }

    /// The same arguments in a form that ArgumentParser reads with the same meaning.
    ///
    /// - Parameter allowsOctal: an integer that begins with 0 is octal, as in Go.
    func arguments(allowsOctal: Bool = standsInForEtcd) -> [String] {
        var arguments = words
        for item in given {
            let name = item.flag.name
            if item.flag.takesValue {
                let number = Self.integerNames.contains(name) ? GoText.integer(item.value, allowsOctal) : nil
                let value = number.map { "\($0)" } ?? item.value
                // ArgumentParser mistakes a separate value for a flag if it begins with a dash, so such a value is
                // attached with `=`. Other values stay separate, because the parser drops an empty value after `=`.
                arguments += Self.isFlag(value) ? ["\(name)=\(value)"] : [name, value]
            } else if item.value == "true" {
                arguments.append(name)
            } else if let negative = flags["--no-" + name.dropFirst(2)] {
                arguments.append(negative.name)
            }
        }
        return arguments + tail
    }

    private mutating func readLong(_ argument: String, _ rest: inout ArraySlice<String>) throws(CommandError) {
        let (spelling, attached) = Self.parts(argument)
        if spelling == "--" || spelling.hasPrefix("---") { throw .failure("bad flag syntax: \(argument)") }
        guard let flag = flags[spelling] else { throw .failure("unknown flag: \(spelling)") }

        var value: String? = attached.isEmpty ? "true" : Self.withoutFirst(attached)
        if attached.isEmpty, flag.takesValue { value = rest.popFirst() }
        guard let value else { throw .failure("flag needs an argument: \(spelling)") }
        try add(flag, value, source: "\"\(spelling)\" flag")
    }

    private mutating func readShort(_ argument: String, _ rest: inout ArraySlice<String>) throws(CommandError) {
        var letters = argument
        while letters != "-" {
            let (spelling, attached) = Self.parts(letters)
            let context = "'\(Self.withoutFirst(spelling))' in \(letters)"
            guard let flag = flags[spelling] else { throw .failure("unknown shorthand flag: \(context)") }
            let source = "\"\(spelling), \(flag.name)\" flag"

            if attached.utf8.first == UInt8(ascii: "=") {
                return try add(flag, Self.withoutFirst(attached), source: source)
            }
            if flag.takesValue {
                guard let value = attached.isEmpty ? rest.popFirst() : attached else {
                    throw .failure("flag needs an argument: \(context)")
                }
                return try add(flag, value, source: source)
            }
            try add(flag, "true", source: source)
            letters = "-" + attached
        }
    }

    /// Drops one scalar. The first `Character` would include a combining mark at the start of a value.
    private static func withoutFirst(_ text: String) -> String { String(text.unicodeScalars.dropFirst()) }
}
