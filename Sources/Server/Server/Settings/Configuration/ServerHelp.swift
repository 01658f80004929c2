extension FlagTable {
    /// The text of `--help`: the settings by subject, then the old names and the flags without effect.
    static var helpText: String {
        var text = """
            Martlet is a replicated key-value store with etcd's v3 API. It takes etcd's flags.
            For example, this starts one member on port 2379: martlet --data-dir ./data

            Usage: martlet [--flag=value ...]
                   martlet gateway start [--flag=value ...]    a TCP proxy; see martlet gateway --help

            The environment variable of --data-dir is ETCD_DATA_DIR, and so on. A flag overrides its variable.

              --config-file FILE
                  YAML or JSON file that replaces flags and environment
              --version
                  print the version and exit

            """
        for (title, flags) in groups { text += "\n\(title):\n" + flags.map(help).joined() }

        text += "\nOld names, which have the effect of their successors:\n" + byReason(oldNames)
        text += "\nAccepted for compatibility with etcd, without effect:\n" + byReason(restricted + withoutEffect)
        return text
    }

    private static func byReason(_ flags: [Flag]) -> String {
        var reasons: [String] = []
        var names: [String: [String]] = [:]
        for flag in flags {
            let reason = explanation(flag)
            if names[reason] == nil { reasons.append(reason) }
            names[reason, default: []].append("--" + flag.name)
        }

        return reasons.map { "  \($0):\n" + wrapped(names[$0] ?? []) }.joined()
    }

    static var proxyHelpText: String {
        "Usage: martlet gateway start [--flag=value ...]\n\n"
            + "Passes TCP connections on to the members of a cluster.\n\n" + proxy.map(help).joined()
    }

    private static func help(_ flag: Flag) -> String {
        let placeholder = flag.placeholder.isEmpty ? "" : " " + flag.placeholder
        let defaultText = flag.defaultText.isEmpty ? "" : " (default \(flag.defaultText))"
        return "  --\(flag.name)\(placeholder)\n      \(flag.help)\(defaultText)\n"
    }

    private static func explanation(_ flag: Flag) -> String {
        switch flag.effect {
        case .set: flag.help
        case .ignored(let reason): reason
        case .only(let values, let instead):
            values == [""] ? "only when empty: \(instead)" : "only \(values.joined(separator: " or ")): \(instead)"
        case .renamed(let current): "old name of --\(current)"
        }
    }

    /// Joins the words into lines of at most 100 characters.
    private static func wrapped(_ words: [String]) -> String {
        var lines: [String] = []
        for word in words {
            if let last = lines.last, last.utf8.count + word.utf8.count < 100 {
                lines[lines.count - 1] = last + " " + word
            } else {
                lines.append("      " + word)
            }
        }
        return lines.map { $0 + "\n" }.joined()
    }
}
