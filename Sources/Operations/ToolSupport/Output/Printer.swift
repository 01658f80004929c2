import FoundationEssentials
package import MartletEtcdAPI
package import MartletPrimitives
package import SwiftProtobuf

/// The output formats of `-w`.
package enum OutputFormat: String, CaseIterable, Sendable {
    case simple
    case json
    case fields
    case table
    case protobuf
}

/// Formats responses like etcdctl, in the selected format. It prints nothing itself.
///
/// The output equals that of etcdctl 3.5.1, except where etcdctl crashes. The fields and columns that etcdctl 3.7 adds
/// come after those of 3.5, because scripts count positions. The simple format has no additions.
package struct Printer: Sendable {
    package var format: OutputFormat
    /// True to print keys and values as `\x2a` in the simple format, and member IDs in hexadecimal in JSON.
    package var isHex: Bool

    package init(format: OutputFormat, isHex: Bool = false) {
        self.format = format
        self.isHex = isHex
    }

    /// The error for a command that does not support the selected output format.
    package var unsupported: CommandError {
        .badFeature("\(format.rawValue) not supported as output format")
    }

    /// Formats `message`. Commands that lack the format `fields` or `table` pass no closure for it.
    package func print(
        _ message: @autoclosure () throws -> (any Message)?,
        simple: (inout Text) -> Void,
        json: (inout JSONText) -> Void,
        fields: ((inout Text) -> Void)? = nil,
        table: (() -> TableWriter)? = nil
    ) throws(CommandError) -> [UInt8] {
        switch format {
        case .simple:
            var text = Text()
            simple(&text)
            return text.bytes
        case .json:
            var writer = JSONText(escapesHTML: true)
            json(&writer)
            return Array((writer.text + "\n").utf8)
        case .fields:
            guard let fields else { throw unsupported }
            var text = Text()
            fields(&text)
            return text.bytes
        case .table:
            guard let table else { throw unsupported }
            return Array(table().render().utf8)
        case .protobuf:
            guard let message = try? message(), let bytes = try? message.serializedData() else { throw unsupported }
            return Array(bytes)
        }
    }
}

/// A buffer for output, which may contain keys and values that are not UTF-8.
package struct Text {
    /// The output so far.
    package private(set) var bytes: [UInt8] = []

    package init() {}

    /// Adds `line` and a newline.
    package mutating func line(_ line: String = "") {
        bytes += Array(line.utf8)
        bytes.append(UInt8(ascii: "\n"))
    }

    /// Adds raw bytes and a newline.
    package mutating func line(raw: some Collection<UInt8>) {
        bytes += raw
        bytes.append(UInt8(ascii: "\n"))
    }

    /// Adds the line `"Name" : value`, for `-w fields`.
    package mutating func field(_ name: String, _ value: some CustomStringConvertible) {
        line("\"\(name)\" : \(value)")
    }

    /// Adds `"Name" : "quoted bytes"`.
    package mutating func field(_ name: String, quoted value: some Collection<UInt8>) {
        line("\"\(name)\" : \(GoText.quoted(value))")
    }

    /// Adds `"Name" : "quoted text"`.
    package mutating func field(_ name: String, quoted value: String) {
        line("\"\(name)\" : \(GoText.quoted(value))")
    }

    /// Adds the four fields of a response header.
    package mutating func header(_ header: Etcdserverpb_ResponseHeader) {
        field("ClusterID", header.clusterID)
        field("MemberID", header.memberID)
        field("Revision", header.revision)
        field("RaftTerm", header.raftTerm)
    }

    /// Adds the six fields of a record. Each field name starts with `prefix`.
    package mutating func record(_ record: Mvccpb_KeyValue, prefix: String = "") {
        field(prefix + "Key", quoted: record.key)
        field(prefix + "CreateRevision", record.createRevision)
        field(prefix + "ModRevision", record.modRevision)
        field(prefix + "Version", record.version)
        field(prefix + "Value", quoted: record.value)
        field(prefix + "Lease", record.lease)
    }
}

extension JSONText {
    /// Writes the fields of a response header into the current object.
    package mutating func headerFields(_ header: Etcdserverpb_ResponseHeader) {
        field("cluster_id", unlessZero: header.clusterID)
        field("member_id", unlessZero: header.memberID)
        field("revision", unlessZero: header.revision)
        field("raft_term", unlessZero: header.raftTerm)
    }

    /// Writes the field `header`, or nothing if the response has no header.
    package mutating func header(_ header: Etcdserverpb_ResponseHeader, isPresent: Bool = true) {
        if isPresent { field("header", object: { $0.headerFields(header) }) }
    }

    /// Writes a record as an object.
    package mutating func record(_ record: Mvccpb_KeyValue) {
        object { json in
            json.field("key", unlessEmpty: record.key)
            json.field("create_revision", unlessZero: record.createRevision)
            json.field("mod_revision", unlessZero: record.modRevision)
            json.field("version", unlessZero: record.version)
            json.field("value", unlessEmpty: record.value)
            json.field("lease", unlessZero: record.lease)
        }
    }
}
