import MartletPrimitives

/// One element of `--log-outputs`.
enum LogDestination: Equatable, Sendable {
    case standardError
    case standardOutput
    case journal
    case file(String)

    init(_ name: String) {
        self =
            switch name {
            case "default", "stderr": .standardError
            case "stdout": .standardOutput
            case "systemd/journal": .journal
            default: .file(name)
            }
    }

    var isFile: Bool { if case .file = self { true } else { false } }
}

/// The settings of `--log-rotation-config-json`. A limit of nil keeps all backups.
struct LogRotation: Equatable, Sendable {
    var fileBytesMax = 100 << 20
    var ageDaysMax: Int?
    var backupsMax: Int?
    /// True if the names of backups have the local time, and not UTC.
    var usesLocalTime = false
    var compresses = false
}

extension LogRotation {
    /// As in etcd, the case of keys does not matter, unknown keys are ignored, and 0 means the default.
    init(json text: String) throws(ConfigurationError) {
        self.init()

        var json = JSONScanner(Array(text.utf8))
        var syntax = json
        do throws(JSONError) {
            try syntax.skip()
            guard syntax.peek() == nil else { throw syntax.failure("text follows the object") }
        } catch { throw ConfigurationError("improperly formatted log rotation config: \(error)") }

        do throws(JSONError) {
            try json.object { (json, key) throws(JSONError) in try read(key.lowercased(), from: &json) }
        } catch { throw ConfigurationError("invalid log rotation config: \(error)") }
    }

    private mutating func read(_ key: String, from json: inout JSONScanner) throws(JSONError) {
        func limit() throws(JSONError) -> Int? {
            guard let value = UInt32(try json.number()) else {
                throw json.failure("\(key) must be a whole number from 0 to \(UInt32.max)")
            }
            return value == 0 ? nil : Int(value)
        }

        if json.peek() == UInt8(ascii: "n") { return try json.null() }
        switch key {
        case "maxsize": if let megabytes = try limit() { fileBytesMax = megabytes << 20 }
        case "maxage": ageDaysMax = try limit()
        case "maxbackups": backupsMax = try limit()
        case "localtime": usesLocalTime = try json.bool()
        case "compress": compresses = try json.bool()
        default: try json.skip()
        }
    }
}
