package import Logging
import MartletPeers
import MartletPrimitives

/// One record of the log, written in etcd's formats.
package struct LogLine {
    private let level: Logger.Level
    private let message: String
    private let metadata: Logger.Metadata
    /// File and line that logged the record.
    private let caller: String

    package init(
        level: Logger.Level, message: String, metadata: Logger.Metadata = [:], file: String = #fileID,
        line: UInt = #line
    ) {
        self.level = level
        self.message = message
        self.metadata = metadata
        caller = "\(file):\(line)"
    }

    /// The record with a newline at its end.
    package func text(_ format: ServerConfiguration.LogFormat) -> String {
        let time = Self.timestamp(WallClock.nanoseconds())
        var json = JSONText()
        json.object { json in
            if format == .json {
                json.field("level", levelName)
                json.field("ts", time)
                json.field("caller", caller)
                json.field("msg", message)
            }
            Self.add(fields: metadata, to: &json)
        }

        switch format {
        case .json: return json.text + "\n"
        case .console:
            return "\(time)\t\(levelName)\t\(caller)\t\(message)\(metadata.isEmpty ? "" : "\t" + json.text)\n"
        }
    }

    func record(_ format: ServerConfiguration.LogFormat) -> LogRecord {
        LogRecord(level: level, text: JoinToken.hidden(in: text(format)))
    }

    /// A time of `WallClock` in UTC with microseconds, as RFC 3339 writes it.
    static func timestamp(_ nanoseconds: UInt64) -> String {
        UTCTime.preciseText(Int(nanoseconds / 1_000_000_000), microseconds: Int(nanoseconds / 1000 % 1_000_000))
    }

    private var levelName: String {
        switch level {
        case .trace, .debug: "debug"
        case .info, .notice: "info"
        case .warning: "warn"
        case .error: "error"
        case .critical: "fatal"
        }
    }

    private static func add(fields: Logger.Metadata, to json: inout JSONText) {
        for (name, value) in fields.sorted(by: { $0.key < $1.key }) {
            json.name(name)
            add(value, to: &json)
        }
    }

    /// Numbers, booleans, lists and dictionaries keep their type. Other values become text.
    private static func add(_ value: Logger.MetadataValue, to json: inout JSONText) {
        switch value {
        case .stringConvertible(let number as any BinaryInteger): json.value(number)
        case .stringConvertible(let flag as Bool): json.value(flag)
        case .array(let values): json.array { json in for value in values { add(value, to: &json) } }
        case .dictionary(let fields): json.object { add(fields: fields, to: &$0) }
        default: json.value(value.description)
        }
    }
}

extension Logger.MetadataValue {
    /// A duration as Go writes it, such as `1.5s`.
    static func duration(_ nanoseconds: UInt64) -> Self {
        .string(GoDuration(nanoseconds: Int64(clamping: nanoseconds)).description)
    }

    static func list(_ texts: [String]) -> Self { .array(texts.map { .string($0) }) }
}
