import MartletPrimitives
import NIOCore

/// The initial members of a cluster and their peer URLs, from `--initial-cluster`. The rules are etcd's.
package struct InitialCluster: Sendable, CustomStringConvertible {
    /// The members in the order of `--initial-cluster`.
    package private(set) var members: [(name: String, urls: [ServerURL])]

    package init(name: String, urls: [ServerURL]) { members = [(name, urls)] }

    /// Parses `name=url,name=url`. A member with several URLs appears once for each.
    package init(parsing text: String) throws(ServerURLError) {
        members = []
        for part in text.split(separator: ",") {
            let name = part.prefix { $0 != "=" }
            guard !name.isEmpty, name.endIndex < part.endIndex else {
                throw ServerURLError("--initial-cluster takes name=url,name=url; got \"\(part)\"")
            }

            let url: ServerURL
            do throws(ServerURLError) { url = try ServerURL(part[name.endIndex...].dropFirst()) } catch {
                throw ServerURLError("--initial-cluster: \(error)")
            }

            if let position = position(of: name.trimmed) {
                members[position].urls.append(url)
            } else {
                members.append((name.trimmed, [url]))
            }
        }

        if members.isEmpty { throw ServerURLError("--initial-cluster names no member") }
    }

    package var names: [String] { members.map(\.name) }

    /// Returns the index of a member. Names are compared as bytes, because `String` would treat the two Unicode forms
    /// of "é" as one name.
    package func position(of name: String) -> Int? { members.firstIndex { $0.name.utf8.elementsEqual(name.utf8) } }

    package func urls(of name: String) -> [ServerURL]? { position(of: name).map { members[$0].urls } }

    /// The peer URLs of all members except `name`.
    package func urls(except name: String) -> [ServerURL] {
        members.filter { !$0.name.utf8.elementsEqual(name.utf8) }.flatMap(\.urls)
    }

    /// The list as etcd prints it, sorted by name.
    package var description: String {
        members.sorted { Bytes(utf8: $0.name) < Bytes(utf8: $1.name) }
            .flatMap { name, urls in urls.map(\.description).sorted().map { "\(name)=\($0)" } }.joined(separator: ",")
    }

    /// Checks that no URL appears twice, that `name` is a member, and that its URLs are those that it advertises.
    /// `advertised` is nil for a member that joins a running cluster, which knows the member's URLs already.
    ///
    /// Different URLs can mean the same address. If the texts differ, the names are resolved, which can block for 30
    /// seconds, as in etcd.
    package func validate(own name: String, advertised: [ServerURL]?) throws(ServerURLError) {
        guard let own = urls(of: name) else {
            throw ServerURLError("couldn't find local name \"\(name)\" in the initial cluster configuration")
        }

        let all = members.flatMap(\.urls)
        if Set(all).count < all.count { throw ServerURLError("initial cluster \(self) has duplicate url") }

        guard let advertised, !ServerURL.areEqual(own, advertised, timeout: .seconds(30)) else { return }
        if let missing = own.first(where: { !advertised.contains($0) }) {
            let list = advertised.map(\.description).sorted().joined(separator: ",")
            throw ServerURLError(
                "--initial-cluster has \(name)=\(missing) but missing from --initial-advertise-peer-urls=\(list)")
        }
        let missing = advertised.filter { !own.contains($0) }.map(\.description).joined(separator: ",")
        throw ServerURLError("--initial-advertise-peer-urls has \(missing) but missing from --initial-cluster=\(self)")
    }
}
