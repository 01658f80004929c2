import MartletPrimitives
import MartletTransport

/// One setting of the server: its name, how its text becomes configuration, and what `--help` says.
///
/// The command line, the environment and the configuration file share these definitions. The environment variable of a
/// flag is `ETCD_` and the name in capitals with `-` as `_`. Source: etcd's flags.
struct Flag: Sendable {
    /// Parses the text into the configuration. An error describes the valid values, and the caller adds the flag's name
    /// and value.
    typealias Setter = @Sendable (inout ServerConfiguration, String) throws(ConfigurationError) -> Void
    typealias Path<Value> = any WritableKeyPath<ServerConfiguration, Value> & Sendable

    /// The form of a flag's value.
    enum Form: Sendable {
        /// The value is optional on the command line.
        case boolean
        case text
        /// A whole number. The configuration file may spell it as YAML does, such as `8e9`.
        case number
        /// A duration such as `5s`. The configuration file may also give a number of nanoseconds.
        case duration
    }

    enum Effect: Sendable {
        /// Parses the text into the configuration.
        case set(Setter)
        /// Accepted because manifests contain it, but without effect. The text is the reason.
        case ignored(String)
        /// Only these values are accepted, because Martlet does not support the others.
        case only([String], instead: String)
        /// An older name of another flag.
        case renamed(String)
    }

    let name: String
    var placeholder = ""
    var help = ""
    /// The default value as `--help` shows it; empty if there is none.
    var defaultText = ""
    var form = Form.text
    let effect: Effect

    var environmentName: String { "ETCD_" + name.uppercased().split(separator: "-").joined(separator: "_") }

    /// The flag's current name.
    var currentName: String { if case .renamed(let current) = effect { current } else { name } }
}

/// Factory methods for each kind of flag.
extension Flag {
    private static let defaults = ServerConfiguration()

    static func custom(
        _ name: String, _ placeholder: String, _ help: String, default defaultText: String = "", form: Form = .text,
        _ setter: @escaping Setter
    ) -> Flag {
        Flag(
            name: name, placeholder: placeholder, help: help, defaultText: defaultText, form: form,
            effect: .set(setter))
    }

    static func text(
        _ name: String, _ placeholder: String, _ help: String, default defaultText: String? = nil,
        _ path: Path<String>
    ) -> Flag {
        custom(name, placeholder, help, default: defaultText ?? defaults[keyPath: path]) {
            (configuration, text) throws(ConfigurationError) in configuration[keyPath: path] = text
        }
    }

    static func urls(_ name: String, _ help: String, _ path: Path<[ServerURL]>, emptyHost: String = "") -> Flag {
        let defaultText = defaults[keyPath: path].map(\.description).joined(separator: ",")
        return custom(name, "URL,...", help, default: defaultText) { (configuration, text) throws(ConfigurationError) in
            let tidied = tidy(urls: text, emptyHost: emptyHost)
            do throws(ServerURLError) { configuration[keyPath: path] = try ServerURL.list(tidied) } catch {
                throw Self.error(about: text, error.description)
            }
            if tidied != tidy(urls: text) {
                configuration.notes.append("--\(name) has a URL without a host: other machines cannot connect to it")
            }
        }
    }

    static func list(_ name: String, _ placeholder: String, _ help: String, _ path: Path<[String]>) -> Flag {
        custom(name, placeholder, help) { (configuration, text) throws(ConfigurationError) in
            configuration[keyPath: path] = text.split(separator: ",").map(\.trimmed)
        }
    }

    /// A flag with a comma-separated set of names. The given set replaces the default.
    static func names(_ name: String, _ placeholder: String, _ help: String, _ path: Path<Set<String>>) -> Flag {
        custom(name, placeholder, help, default: defaults[keyPath: path].sorted().joined(separator: ",")) {
            (configuration, text) throws(ConfigurationError) in
            configuration[keyPath: path] = Set(text.split(separator: ",").map(\.trimmed))
        }
    }

    static func number(_ name: String, _ help: String, _ range: ClosedRange<Int>, _ path: Path<Int>) -> Flag {
        custom(name, "N", help, default: "\(defaults[keyPath: path])", form: .number) {
            (configuration, text) throws(ConfigurationError) in
            configuration[keyPath: path] = try integer(text, range)
        }
    }

    static func boolean(_ name: String, _ help: String, _ path: Path<Bool>) -> Flag {
        custom(name, "", help, default: "\(defaults[keyPath: path])", form: .boolean) {
            (configuration, text) throws(ConfigurationError) in
            guard let value = truth(of: text) else { throw ConfigurationError("must be true or false") }
            configuration[keyPath: path] = value
        }
    }

    static func duration(
        _ name: String, _ help: String, default defaultText: String, _ path: Path<Double>
    ) -> Flag {
        custom(name, "DURATION", help, default: defaultText, form: .duration) {
            (configuration, text) throws(ConfigurationError) in
            configuration[keyPath: path] = try duration(text)
        }
    }

    /// A duration for which 0 means the default.
    static func positiveDuration(
        _ name: String, _ help: String, default defaultText: String, _ path: Path<Double>
    ) -> Flag {
        custom(name, "DURATION", help, default: defaultText, form: .duration) {
            (configuration, text) throws(ConfigurationError) in
            let seconds = try duration(text)
            configuration[keyPath: path] = seconds > 0 ? seconds : defaults[keyPath: path]
        }
    }

    /// The flag that set a feature gate before etcd 3.6.
    static func gate(_ name: String, _ gate: FeatureGate) -> Flag {
        boolean(name, "the same as the gate \(gate.rawValue)", \.featureGates[gate])
    }

    static func choice<C: RawRepresentable & Sendable>(_ name: String, _ help: String, _ path: Path<C>) -> Flag
    where C.RawValue == String {
        custom(name, "WORD", help, default: defaults[keyPath: path].rawValue) {
            (configuration, text) throws(ConfigurationError) in
            guard let value = C(rawValue: text) else { throw ConfigurationError("must be \(help)") }
            configuration[keyPath: path] = value
        }
    }

    /// Flags that have no effect, all for the same reason. `switches` are the boolean flags among them.
    static func ignored(_ reason: String, _ names: [String] = [], switches: [String] = []) -> [Flag] {
        names.map { Flag(name: $0, effect: .ignored(reason)) }
            + switches.map { Flag(name: $0, form: .boolean, effect: .ignored(reason)) }
    }

    static func only(_ name: String, _ values: [String], _ instead: String) -> Flag {
        Flag(name: name, form: values == ["false"] ? .boolean : .text, effect: .only(values, instead: instead))
    }

    static func integer(_ text: String, _ range: ClosedRange<Int>) throws(ConfigurationError) -> Int {
        guard let value = Int(text), range.contains(value) else {
            let bounds = range == Int.min...Int.max ? "" : " from \(range.lowerBound) to \(range.upperBound)"
            throw ConfigurationError("must be a whole number\(bounds)")
        }
        return value
    }

    /// Parses a duration such as `30s`, and returns it in seconds.
    static func duration(_ text: String) throws(ConfigurationError) -> Double {
        guard let span = GoDuration(text), span.nanoseconds >= 0 else {
            throw ConfigurationError("must be a duration such as 30s or 5m")
        }
        return span.seconds
    }

    /// Parses a boolean like Go's `strconv.ParseBool`. Returns nil for invalid text.
    static func truth(of text: String) -> Bool? {
        switch text {
        case "true", "1", "t", "T", "TRUE", "True": true
        case "false", "0", "f", "F", "FALSE", "False": false
        default: nil
        }
    }
}
