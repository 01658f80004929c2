import Glibc
import MartletClient
import MartletToolSupport

/// Reads the variables `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, in either case.
extension WebURL {
    private static let loopback = ["localhost", "127.0.0.0/8", "::1"]

    /// Returns the proxy for this URL, according to the first environment that names one.
    func proxy(in environments: [[String: String]]) throws(CommandError) -> HTTPProxy? {
        let name: String = if isSecure { "HTTPS_PROXY" } else { "HTTP_PROXY" }
        for environment in environments {
            guard let text = Self.value(of: name, in: environment) else { continue }

            let exceptions = (Self.value(of: "NO_PROXY", in: environment) ?? "").split { $0 == "," || $0.isWhitespace }
            if (Self.loopback + exceptions.map { $0.lowercased() }).contains(where: matches) { return nil }

            // The error omits the value, which may contain a password.
            let hasScheme = text.drop { $0 != ":" }.hasPrefix("://")
            let url: WebURL? = if hasScheme { WebURL(text) } else { WebURL("http://" + text) }
            guard let url, !url.isSecure else { throw .failure("\(name) must have the form http://HOST:PORT") }
            return HTTPProxy(url.endpoint, authorization: url.authorization)
        }
        return nil
    }

    private static func value(of name: String, in environment: [String: String]) -> String? {
        [name.lowercased(), name].compactMap { environment[$0] }.first { !$0.isEmpty }
    }

    /// - Parameter exception: `*`, a domain, an IP address or a network.
    private func matches(_ exception: String) -> Bool {
        if exception == "*" { return true }

        let parts = exception.split(separator: "/")
        if let own = Self.bits(of: host), let network = parts.first.flatMap({ Self.bits(of: String($0)) }) {
            let length = parts.dropFirst().first.flatMap { UInt8($0) }.map { Int($0) } ?? network.count
            return own.count == network.count && own.starts(with: network.prefix(length))
        }

        let domain = exception.drop { $0 == "*" || $0 == "." }
        return ("." + host.lowercased()).hasSuffix(".\(domain)")
    }

    /// Returns nil unless the text is an IP address.
    private static func bits(of text: String) -> [Bool]? {
        for (family, size) in [(AF_INET, 4), (AF_INET6, 16)] {
            var bytes = [UInt8](repeating: 0, count: size)
            guard inet_pton(family, text, &bytes) == 1 else { continue }

            let masks: [UInt8] = [128, 64, 32, 16, 8, 4, 2, 1]
            return bytes.flatMap { byte in masks.map { byte & $0 != 0 } }
        }
        return nil
    }
}
