import Glibc
import Primitives
import YAML

/// The file that `--config-file` names. Source: docs/etcd-behaviour.md, section 6, last paragraph.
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

    /// The settings in the file. Keys without a flag are included under their own names, and the caller handles them.
    static func read(_ path: String) throws(ConfigurationError) -> [(name: String, value: String)] {
        let text = try contents(of: path)
        let root: YAMLNode?
        do { root = try YAMLNode.documents(in: text).first } catch { throw ConfigurationError("\(path): \(error)") }
        guard let root, !root.isNull else { return [] }
        guard let entries = root.entries else {
            throw ConfigurationError("\(path): the file is not a mapping of flags")
        }
        var result: [(name: String, value: String)] = []
        for (key, value) in entries {
            guard let name = key.text?.lowercased() else { throw ConfigurationError("\(path): a key is not a text") }
            result += try settings(value, name, path)
        }
        // A null means the default, like in etcd's sample file.
        return result.filter { !$0.value.isEmpty }
    }

    /// The setting of a key, or all settings of a section.
    private static func settings(
        _ node: YAMLNode, _ name: String, _ path: String
    ) throws(ConfigurationError) -> [(name: String, value: String)] {
        guard let section = nested[name] else { return [(name, try scalar(node, name, path))] }
        guard let entries = node.isNull ? [] : node.entries else {
            throw ConfigurationError("\(path): \(name): not a mapping of settings")
        }
        var result: [(name: String, value: String)] = []
        for (key, value) in entries {
            let inner = key.text?.lowercased() ?? "?"
            result += try settings(value, section[inner] ?? "\(name).\(inner)", path)
        }
        return result
    }

    private static func scalar(
        _ node: YAMLNode, _ name: String, _ path: String
    ) throws(ConfigurationError) -> String {
        if node.isNull { return "" }
        if let elements = node.elements { return elements.compactMap(\.text).joined(separator: ",") }
        let flag = FlagTable.flag(name)
        guard let text = node.text else {
            // The content of an unknown section is ignored.
            if flag == nil { return "{}" }
            throw ConfigurationError("\(path): \(name): not a single value")
        }
        if flag?.form == .duration, let nanoseconds = Int64(text), nanoseconds != 0 { return "\(nanoseconds)ns" }
        return text
    }

    private static func contents(of path: String) throws(ConfigurationError) -> String {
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
        return String(decoding: bytes, as: UTF8.self)
    }
}
