import MartletYAML

/// The action that the command line asks for.
package enum ServerCommand: Sendable {
    case run(ServerConfiguration)
    /// `martlet gateway start`.
    case proxy(ServerConfiguration)
    case printVersion
    case printHelp(String)
}

/// A flag's name and value, from the command line, the environment or the configuration file.
struct Setting {
    let name: String
    let value: String
    /// Where the setting came from. Errors and warnings show it.
    let source: String

    var isFromCommandLine: Bool { source.hasPrefix("--") }
}

extension Setting {
    fileprivate init(_ entry: (name: String, value: String), in file: String) {
        self.init(name: entry.name, value: entry.value, source: "\(file): \(entry.name)")
    }
}

extension ServerCommand {
    /// Environment variables that begin with `ETCD_` but do not set a flag.
    private static let otherVariables: Set<String> = ["ETCD_CONFIG_FILE", "ETCD_UNSUPPORTED_ARCH"]

    /// Reads the flags and the environment. A flag overrides its variable. As in etcd, a configuration file
    /// (`--config-file` or `ETCD_CONFIG_FILE`) replaces both.
    ///
    /// An unknown flag is an error. An unknown variable or key of the file is a warning, as in etcd. A container may
    /// set variables for other programs, and a file may have keys of other versions.
    ///
    /// Flags are written `--name=value`, `--name value` or `-name`; a boolean may stand alone.
    package init(
        arguments: [String], environment: [String: String],
        readFile: (String) throws(ConfigurationError) -> [(name: String, value: String)]
    ) throws(ConfigurationError) {
        if arguments.first == "gateway" {
            self = try Self.gateway(Array(arguments.dropFirst()))
            return
        }
        if arguments.first == "grpc-proxy" {
            throw ConfigurationError(
                "martlet has no grpc-proxy: use `martlet gateway start` for one address in front of the members, or "
                    + "run `etcd grpc-proxy start` with Martlet's endpoints for namespaces and shared watches")
        }

        let given = try Self.split(arguments, flags: FlagTable.all)
        if given.contains(where: { $0.name == "version" && $0.value != "false" }) {
            self = .printVersion
            return
        }
        if given.contains(where: { $0.name == "help" || $0.name == "h" }) {
            self = .printHelp(FlagTable.helpText)
            return
        }

        self = .run(try Self.memberConfiguration(given: given, environment: environment, readFile: readFile))
    }

    /// Merges the flags, the environment and the configuration file, and validates the result.
    private static func memberConfiguration(
        given: [Setting], environment: [String: String],
        readFile: (String) throws(ConfigurationError) -> [(name: String, value: String)]
    ) throws(ConfigurationError) -> ServerConfiguration {
        var configuration = ServerConfiguration()
        let flags = given.filter { FlagTable.flag($0.name) != nil }
        var variableNotes: [String] = []
        let variables = Self.settings(in: environment, besides: flags, notes: &variableNotes)
        var applied = variables + flags

        // An empty variable counts as not set.
        let files = [given.last { $0.name == "config-file" }?.value, environment["ETCD_CONFIG_FILE"]]
            .compactMap { $0 }.filter { !$0.isEmpty }
        var overridden = Self.settings(in: environment)
        let fallback = applied.last { $0.name == DataDirectoryChoice.defaultFlag }?.value ?? ""

        if let file = files.first {
            if applied.contains(where: { $0.name != DataDirectoryChoice.defaultFlag && $0.name != "join" }) {
                configuration.notes.append("--config-file is given: the other flags and the environment are ignored")
            }

            // `--join`, which etcd lacks, applies even with a file. If it were ignored, an empty member would bootstrap
            // a cluster instead of joining one.
            let join: Setting? = applied.last { $0.name == "join" }
            applied = try readFile(file).map { Setting($0, in: file) } + (join.map { [$0] } ?? [])
            try configuration.apply(applied)

            overridden += flags
            for other in files where other != file {
                overridden += ((try? readFile(other)) ?? []).map { Setting($0, in: other) }
            }
        } else {
            configuration.notes = variableNotes
            try configuration.apply(variables)
            try configuration.apply(flags)

            let names = Set(applied.map(\.name))
            if names.contains("listen-client-urls"), !names.contains("advertise-client-urls") {
                throw ConfigurationError(
                    "--advertise-client-urls is required when --listen-client-urls is set explicitly")
            }
        }

        let implied: [Setting] = try configuration.settingsOfStoreOnly(besides: Set(applied.map(\.name)))
        try configuration.apply(implied)
        applied += implied

        // The TLS settings depend on the data directory, so the directory is first chosen on a copy. The second call of
        // `settle` reports the errors of that choice, after those of the other settings.
        let choice = DataDirectoryChoice(applied: applied, overridden: overridden, fallback: fallback)
        var settled = configuration
        try? choice.settle(&settled)
        try configuration.adoptOwnAuthority(in: settled.effectiveDataDirectory, given: Set(applied.map(\.name)))
        try configuration.validate()
        try choice.settle(&configuration)
        try configuration.adoptVolatileSettings(given: Set(applied.map(\.name)))
        return configuration
    }

    /// Reads the words after `gateway`. Flags may stand before and after `start`.
    private static func gateway(_ arguments: [String]) throws(ConfigurationError) -> ServerCommand {
        var words = arguments
        let start = words.firstIndex(of: "start").map { words.remove(at: $0) }
        let given = try split(words, flags: FlagTable.proxy)
        if start == nil || given.contains(where: { $0.name == "help" || $0.name == "h" }) {
            return .printHelp(FlagTable.proxyHelpText)
        }

        var configuration = ServerConfiguration()
        for setting in given {
            guard let flag = FlagTable.proxy.first(where: { $0.name == setting.name }) else {
                throw unknown(setting.name, among: FlagTable.proxy)
            }
            try configuration.apply(setting, flag)
        }
        return .proxy(configuration)
    }

    /// Returns the settings from `ETCD_*` variables that `flags` do not override. Adds warnings to `notes`.
    private static func settings(
        in environment: [String: String], besides flags: [Setting], notes: inout [String]
    ) -> [Setting] {
        let given = Dictionary(flags.map { (currentName($0), $0.value) }) { $1 }
        var settings: [Setting] = []
        for (name, value) in environment.sorted(by: { $0.key < $1.key })
        where name.hasPrefix("ETCD_") && !otherVariables.contains(name) {
            guard let flag = FlagTable.flag(environmentName: name) else {
                // The message omits the value, which can be a password.
                notes.append("unrecognized environment variable \(name)\(suggestion(forVariable: name))")
                continue
            }

            if value.isEmpty { continue }
            if let flagValue = given[flag.currentName] {
                if flagValue != value {
                    notes.append("environment variable \(name) is ignored: --\(flag.currentName) is given")
                }
            } else {
                settings.append(Setting(name: flag.name, value: value, source: name))
            }
        }
        return settings
    }

    /// Returns the settings from all `ETCD_*` variables.
    private static func settings(in environment: [String: String]) -> [Setting] {
        var notes: [String] = []
        return settings(in: environment, besides: [], notes: &notes)
    }

    private static func currentName(_ setting: Setting) -> String {
        FlagTable.flag(setting.name)?.currentName ?? setting.name
    }

    private static func suggestion(forVariable name: String) -> String {
        let flagName = name.dropFirst("ETCD_".count).lowercased().map { $0 == "_" ? "-" : String($0) }.joined()
        let near = FlagTable.suggestion(for: flagName).flatMap { FlagTable.flag($0) }
        return near.map { " (did you mean \($0.environmentName)?)" } ?? ""
    }

    /// Splits the words after the program's name into names and values; unknown names and stray words are errors.
    private static func split(_ arguments: [String], flags: [Flag]) throws(ConfigurationError) -> [Setting] {
        var result: [Setting] = []
        var rest = arguments[...]
        while let word = rest.popFirst() {
            guard word.hasPrefix("-"), word != "-", word != "--" else {
                // The word can be the rest of a password with a space.
                let previous = result.last.flatMap { FlagTable.flag($0.name) }
                let shown = previous?.shown(word) ?? word
                throw ConfigurationError("'\(shown)' is not a valid flag: write --name=value", isUsage: true)
            }

            let body = word.drop { $0 == "-" }
            let name = String(body.prefix { $0 != "=" })
            let flag = flags.first { $0.name == name }
            let isSwitch = ["version", "help", "h"].contains(name)
            guard flag != nil || isSwitch || name == "config-file" else { throw unknown(name, among: flags) }

            let value: String
            if body.contains("=") {
                value = String(body.dropFirst(name.count + 1))
            } else if isSwitch {
                value = "true"
            } else if let next = flag == nil ? rest.popFirst() : flag?.takeValue(from: &rest) {
                value = next
            } else {
                throw ConfigurationError("flag needs an argument: -\(name)", isUsage: true)
            }
            result.append(Setting(name: name, value: value, source: "--\(name)"))
        }
        return result
    }

    private static func unknown(_ name: String, among flags: [Flag]) -> ConfigurationError {
        // A flag and its value can arrive as one word, from a list in a manifest.
        if let space = name.firstIndex(where: \.isWhitespace) {
            return ConfigurationError(
                "flag provided but not defined: -\(name[..<space]) with a space in the same word: write --name=value",
                isUsage: true)
        }
        let hint = FlagTable.suggestion(for: name, among: flags).map { " (did you mean --\($0)?)" } ?? ""
        return ConfigurationError("flag provided but not defined: -\(name)\(hint); see --help", isUsage: true)
    }
}

extension ServerConfiguration {
    /// Applies the settings of one source. A flag's current name overrides its old name.
    fileprivate mutating func apply(_ settings: [Setting]) throws(ConfigurationError) {
        // The first pass applies the old names, so that the second pass overwrites their values.
        for isOld in [true, false] {
            for setting in settings {
                guard let flag = FlagTable.flag(setting.name) else {
                    let reason =
                        setting.name == ConfigurationFile.warningKey ? setting.value : "unrecognized key, ignored"
                    if !isOld { notes.append("\(setting.source): \(reason)") }
                    continue
                }
                guard (flag.currentName != flag.name) == isOld else { continue }
                try apply(setting, flag)
            }
        }

        // The settings for rotation are checked only if they are used, as in etcd.
        if rotatesLog, let json = settings.last(where: { $0.name == "log-rotation-config-json" }), !json.value.isEmpty {
            logRotation = try LogRotation(json: json.value)
        }
    }

    fileprivate mutating func apply(_ setting: Setting, _ flag: Flag) throws(ConfigurationError) {
        switch flag.effect {
        case .set(let setter):
            var value = setting.value
            if flag.isTolerant, flag.form == .boolean, case .bool(let truth) = YAMLScalar(plain: value) {
                value = "\(truth)"
            }
            if flag.placeholder == "URL", Flag.withoutPassword(value) != value {
                value = Flag.withoutPassword(value)
                notes.append("\(setting.source): the user and the password in the URL have no effect")
            }

            do throws(ConfigurationError) { try setter(&self, value) } catch {
                let source = setting.isFromCommandLine ? "flag -\(setting.name)" : setting.source
                let fault = "invalid value \"\(flag.shown(value))\" for \(source): \(error)"
                guard flag.isTolerant else { throw ConfigurationError(fault, isUsage: setting.isFromCommandLine) }
                notes.append("\(fault); it has no effect")
            }
        case .ignored(let reason):
            // Disabling a feature that Martlet lacks needs no warning.
            if flag.form == .boolean, Flag.truth(of: setting.value) == false { return }
            notes.append("\(setting.source) has no effect: \(reason)")
            settingsWithoutEffect[flag.name] = flag.shown(setting.value)
        case .only(let values, let instead):
            guard values.contains(setting.value) else {
                throw ConfigurationError("\(setting.source)=\(flag.shown(setting.value)) is not supported: \(instead)")
            }
        case .renamed(let current):
            guard let flag = FlagTable.flag(current) else { return }
            notes.append("\(setting.source) is an old name of --\(current)")
            try apply(setting, flag)
        }
    }
}
