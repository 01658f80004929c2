import CMartletResolver
import Glibc

/// A server that a DNS SRV record names (RFC 2782).
package struct ServiceRecord: Sendable, Equatable {
    package let url: ServerURL
    /// Servers with a lower number are preferred.
    package let priority: Int
    /// The server's share of the connections among servers with the same priority.
    package let weight: Int

    package init(url: ServerURL, priority: Int = 0, weight: Int = 0) {
        self.url = url
        self.priority = priority
        self.weight = weight
    }
}

extension NameLookup {
    /// The services of a cluster, with etcd's names.
    package enum Service: String, Sendable {
        case peers = "etcd-server"
        case clients = "etcd-client"
    }

    /// Constants from RFC 1035 and RFC 2782.
    private static let internetClass: Int32 = 1
    private static let serviceType: Int32 = 33
    private static let headerBytes = 12
    private static let messageBytesMax = 65_535

    /// Returns the servers of `_SERVICE-ssl-NAME._tcp.DOMAIN` with https, then those of `_SERVICE-NAME._tcp.DOMAIN`
    /// with http, each group sorted by priority. Throws if there is none. Blocks.
    ///
    /// - Parameter name: tells clusters of one domain apart; may be empty.
    package static func servers(of service: Service, name: String, domain: String) throws(Failure) -> [ServiceRecord] {
        var found: [ServiceRecord] = []
        var failures: [String] = []
        for scheme in [ServerURL.Scheme.https, .http] {
            var label = service.rawValue
            if scheme == .https { label += "-ssl" }
            if !name.isEmpty { label += "-" + name }

            let question = "_\(label)._tcp.\(domain)"
            do throws(Failure) {
                found += try records(in: response(to: question), scheme: scheme)
            } catch { failures.append("lookup \(question): \(error)") }
        }

        if found.isEmpty { throw Failure(description: "dns lookup errors: " + failures.joined(separator: " and ")) }
        return found
    }

    private static func response(to question: String) throws(Failure) -> [UInt8] {
        var message = [UInt8](repeating: 0, count: messageBytesMax)
        let count = res_search(question, internetClass, serviceType, &message, Int32(messageBytesMax))
        guard count >= 0 else {
            let isMissing = [HOST_NOT_FOUND, NO_DATA].contains(__h_errno_location().pointee)
            throw Failure(description: isMissing ? "no such host" : "the name server fails or does not respond")
        }
        return Array(message.prefix(Int(count)))
    }

    /// The SRV records among the answers of a DNS message (RFC 1035, section 4.1). Throws if there is none.
    package static func records(in message: [UInt8], scheme: ServerURL.Scheme) throws(Failure) -> [ServiceRecord] {
        var reader = MessageReader(message: message, offset: 4)
        let questions = try reader.number()
        let answers = try reader.number()

        reader.offset = headerBytes
        for _ in 0..<questions {
            _ = try reader.name()
            reader.offset += 4  // Type and class.
        }

        var records: [ServiceRecord] = []
        for _ in 0..<answers {
            _ = try reader.name()
            let type = try reader.number()
            reader.offset += 6  // Class and time to live.
            let length = try reader.number()
            var data = reader
            reader.offset += length
            guard type == serviceType else { continue }

            let priority = try data.number()
            let weight = try data.number()
            let port = try data.number()
            let host = try data.name()
            // The target "." means that the domain does not offer the service.
            if host.isEmpty { continue }

            guard let url = try? ServerURL("\(scheme)://\(host):\(port)") else {
                throw Failure(description: "invalid target \"\(host)\"")
            }
            records.append(ServiceRecord(url: url, priority: priority, weight: weight))
        }

        if records.isEmpty { throw Failure(description: "no such host") }
        return records.sorted { $0.priority < $1.priority }
    }

    private struct MessageReader {
        private static let malformed = Failure(description: "the name server's response is malformed")

        let message: [UInt8]
        var offset: Int

        /// Reads 16 bits.
        mutating func number() throws(Failure) -> Int {
            guard offset + 2 <= message.count else { throw Self.malformed }
            defer { offset += 2 }
            return Int(message[offset]) << 8 | Int(message[offset + 1])
        }

        /// Reads a name, which may refer to other parts of the message.
        mutating func name() throws(Failure) -> String {
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let used = message.withUnsafeBufferPointer { [offset] bytes -> Int32 in
                guard let start = bytes.baseAddress, offset < bytes.count else { return -1 }
                return dn_expand(start, start + bytes.count, start + offset, &text, NI_MAXHOST)
            }
            guard used > 0 else { throw Self.malformed }

            offset += Int(used)
            return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
    }
}
