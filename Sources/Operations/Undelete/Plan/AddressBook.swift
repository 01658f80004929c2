import Glibc
import MartletPrimitives
import RemoteStore

/// The cluster IPs and node ports of the target's Services, and the pod ranges of its Nodes.
struct AddressBook {
    /// The leading bits that all addresses of a range share.
    private struct Network {
        let isIPv6: Bool
        let bits: [Bool]

        init?(_ text: String) {
            let parts = text.split(separator: "/")
            guard parts.count == 2, let length = Int(parts[1]) else { return nil }

            isIPv6 = text.contains(":")
            var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
            guard inet_pton(isIPv6 ? AF_INET6 : AF_INET, String(parts[0]), &bytes) == 1, 0...8 * bytes.count ~= length
            else { return nil }

            bits = (0..<length).map { (bit: Int) -> Bool in bytes[bit / 8] & (UInt8(0x80) >> (bit % 8)) != 0 }
        }

        func overlaps(_ other: Network) -> Bool {
            isIPv6 == other.isIPv6 && zip(bits, other.bits).allSatisfy { $0 == $1 }
        }
    }

    /// The key of the Service that uses each address, by the address's description, such as `node port 30080`.
    private var holders: [String: Bytes] = [:]
    private var networks: [(network: Network, holder: Bytes)] = []

    /// The key prefixes under which the target may have objects whose addresses conflict with these objects' addresses.
    static func prefixes(for objects: [StoredObject], in registry: Registry) -> [Bytes] {
        let paths = objects.filter { !names(of: $0).isEmpty || $0.relations?.podRanges.isEmpty == false }
            .compactMap { $0.location?.resource.path }
        return Set(paths).sorted().map { Bytes(utf8: registry.root + $0 + "/") }
    }

    mutating func add(_ object: StoredObject) {
        for name in Self.names(of: object) { holders[name] = object.key }
        for network in object.relations?.podRanges.compactMap({ Network($0) }) ?? [] {
            networks.append((network, object.key))
        }
    }

    /// Returns nil if no other object has one of this object's addresses.
    func conflict(with object: StoredObject) -> (address: String, holder: Bytes)? {
        for name in Self.names(of: object) {
            if let holder = holders[name], holder != object.key { return (name, holder) }
        }

        for range in object.relations?.podRanges ?? [] {
            guard let own = Network(range),
                let other = networks.first(where: { $0.holder != object.key && $0.network.overlaps(own) })
            else { continue }
            return ("pod range \(range)", other.holder)
        }
        return nil
    }

    private static func names(of object: StoredObject) -> [String] {
        guard let relations = object.relations else { return [] }
        return relations.clusterIPs.map { "cluster IP \($0)" } + relations.nodePorts.map { "node port \($0)" }
    }
}
