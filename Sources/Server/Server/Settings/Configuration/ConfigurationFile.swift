import Glibc
import MartletPrimitives
import MartletYAML

/// The file that `--config-file` names. Source: docs/internals/etcd-behaviour.md, section 6, last paragraph.
enum ConfigurationFile {
    /// The flags for the keys in nested sections. Like in etcd, the case of keys does not matter.
    private static let nested: [String: [String: String]] = [
        "client-transport-security": [
            "cert-file": "cert-file", "key-file": "key-file", "client-cert-file": "client-cert-file",
            "client-key-file": "client-key-file", "client-cert-auth": "client-cert-auth",
            "trusted-ca-file": "trusted-ca-file", "auto-tls": "auto-tls", "allowed-cn": "client-cert-allowed-cn",
            "allowed-hostname": "client-cert-allowed-hostname", "client-crl-file": "client-crl-file",
            "ca-file": "trusted-ca-file",
        ],
        "peer-transport-security": [
            "cert-file": "peer-cert-file", "key-file": "peer-key-file", "client-cert-file": "peer-client-cert-file",
            "client-key-file": "peer-client-key-file", "client-cert-auth": "peer-client-cert-auth",
            "trusted-ca-file": "peer-trusted-ca-file", "auto-tls": "peer-auto-tls",
            "allowed-cn": "peer-cert-allowed-cn", "allowed-hostname": "peer-cert-allowed-hostname",
            "skip-client-san-verification": "peer-skip-client-san-verification", "ca-file": "peer-trusted-ca-file",
        ],
        // The keys without a hyphen are those from before etcd 3.5.10.
        "socket-options": [
            "reuse-port": "socket-reuse-port", "reuseport": "socket-reuse-port",
            "reuse-address": "socket-reuse-address", "reuseaddress": "socket-reuse-address",
        ],
        "discovery-config": ["token": "discovery-token"],
        "discovery-config.client": [
            "endpoints": "discovery-endpoints", "dial-timeout": "discovery-dial-timeout",
            "request-timeout": "discovery-request-timeout", "keepalive-time": "discovery-keepalive-time",
            "keepalive-timeout": "discovery-keepalive-timeout",
        ],
        "discovery-config.client.secure": [
            "cert": "discovery-cert", "key": "discovery-key", "cacert": "discovery-cacert",
            "insecure-transport": "discovery-insecure-transport",
            "insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
        ],
        "discovery-config.client.auth": ["username": "discovery-user", "password": "discovery-password"],
    ]

    /// The sections in which an unknown key stops the start, because it may be meant to protect the member.
    private static let tlsSections = [
        "client-transport-security", "peer-transport-security", "discovery-config.client.secure",
    ]

    /// Keys in the TLS sections that etcd accepts, but that have no effect there.
    private static let idleKeys = ["client-transport-security.skip-client-san-verification"]

    /// The name of an entry whose value is a warning about the file. No key has it, because keys are in lower case.
    static let warningKey = "Warning"

    /// The settings in the file. Keys without a flag are included under their own names, and the caller handles them.
    static func read(_ path: String) throws(ConfigurationError) -> [(name: String, value: String)] {
        let bytes = try contents(of: path)
        do {
            let documents = try YAMLNode.documents(in: YAMLNode.text(decoding: bytes))
            var result: [(name: String, value: String)] = []
            if documents.dropFirst().contains(where: { !$0.isNull }) {
                result.append((warningKey, "everything after the first document (---) is ignored"))
            }

            guard let root = documents.first, !root.isNull else { return result }
            guard let members = try root.members() else {
                throw ConfigurationError("the file is not a mapping of flags")
            }
            for member in members { result += try settings(member, member.name.lowercased()) }
            // A null means the default, like in etcd's sample file.
            return result.filter { !$0.value.isEmpty }
        } catch { throw ConfigurationError("\(path): \(error)") }
    }

    /// Returns the setting of a key, or all settings of a section. As in etcd, the last value of a repeated key wins.
    private static func settings(_ member: YAMLNode.Member, _ name: String) throws -> [(name: String, value: String)] {
        let result = try settings(member.value, name)
        guard !member.replaced.isEmpty else { return result }

        let line = member.key.position.line
        if tlsSections.contains(name) {
            let kept = Set(result.filter { !$0.value.isEmpty }.map(\.name))
            let earlier = try member.replaced.flatMap { try settings($0, name) }
            if let lost = earlier.first(where: { !["", "false"].contains($0.value) && !kept.contains($0.name) }) {
                throw ConfigurationError(
                    "line \(line): \(name) is given twice, and would lose \(lost.name): join the two")
            }
        }

        // Earlier data directories are passed on, so that the start can look for data in them.
        let directories = name == "data-dir" ? member.replaced : []
        return try directories.flatMap { try settings($0, name) } + result
            + [(warningKey, "line \(line): \(name) is given twice, and only the last one counts")]
    }

    private static func settings(_ node: YAMLNode, _ name: String) throws -> [(name: String, value: String)] {
        guard let section = nested[name] else { return [(name, try scalar(node, name))] }
        guard let members = node.isNull ? [] : try node.members() else {
            throw ConfigurationError("\(name): not a mapping of settings")
        }

        var result: [(name: String, value: String)] = []
        for member in members {
            let inner = member.name.lowercased()
            let whole = "\(name).\(inner)"
            if section[inner] == nil, tlsSections.contains(name) {
                if idleKeys.contains(whole) || (inner == "server-name" && member.value.text == "") { continue }
                throw ConfigurationError(
                    "line \(member.key.position.line): \(whole): no such setting; the section takes "
                        + section.keys.sorted().joined(separator: ", "))
            }
            result += try settings(member, section[inner] ?? whole)
        }
        return result
    }

    /// Converts a YAML value to the text that the flag would have on the command line.
    private static func scalar(_ node: YAMLNode, _ name: String) throws(ConfigurationError) -> String {
        if node.isNull { return "" }

        guard let flag = FlagTable.flag(name) else {
            if let meant = tlsSections.first(where: { editDistance($0, name) <= 3 }) {
                throw ConfigurationError("\(name): no such section (did you mean \(meant)?)")
            }
            // The content of an unknown key is ignored.
            return node.text ?? (node.elements?.isEmpty == true ? "" : "{}")
        }

        if let elements = node.elements { return try list(elements, flag) }
        guard let text = node.text else { throw ConfigurationError("\(name): not a single value") }

        let number: Int128? =
            switch node.scalar {
            case .integer(let value): value
            case .float(let value): Int128(exactly: value)
            default: nil
            }

        switch flag.form {
        case .boolean: if case .bool(let value) = node.scalar { return "\(value)" }
        // In the file, etcd takes 0 years for the default.
        case .number: if let number { return number == 0 && name == "self-signed-cert-validity" ? "" : "\(number)" }
        case .duration: if let nanoseconds = number ?? Int128(text) { return "\(nanoseconds)ns" }
        case .text: break
        }
        return text
    }

    /// Joins a list. An element is never skipped: a list of allowed names without elements allows all names.
    private static func list(_ elements: [YAMLNode], _ flag: Flag) throws(ConfigurationError) -> String {
        let texts = elements.compactMap { $0.isNull ? "" : $0.text }
        guard texts.count == elements.count else { throw ConfigurationError("\(flag.name): not a list of values") }
        let isAllowList = flag.name.split(separator: "-").contains("allowed")
        if isAllowList, !texts.isEmpty, texts.allSatisfy(\.isEmpty) {
            throw ConfigurationError("\(flag.name): the list has only empty names")
        }
        return texts.joined(separator: ",")
    }

    static func contents(of path: String) throws(ConfigurationError) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw ConfigurationError("\(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }

        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(descriptor, &chunk, chunk.count)
            guard count >= 0 else { throw ConfigurationError("\(path): \(String(cString: strerror(errno)))") }
            if count == 0 { break }
            bytes += chunk[..<count]
            if bytes.count > 1 << 20 { throw ConfigurationError("\(path): larger than 1 MiB") }
        }
        return bytes
    }
}
