import Glibc
import MartletPrimitives
import MartletStateMachine
import Testing

@testable import MartletRestore

/// Tests how a restore finds the members that still run.
@Suite struct RunningMembersTests {
    @Test func aPortThatTheRestoreHoldsIsNoMember() throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }

        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isOpen: Bool = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, size) == 0 && listen(descriptor, 8) == 0 && getsockname(descriptor, $0, &size) == 0
            }
        }
        try #require(isOpen)

        let port = Int(UInt16(bigEndian: address.sin_port))
        let members = [ClusterMember(id: MemberID(1), name: "a", peerURLs: ["https://127.0.0.1:\(port)"])]
        #expect(RunningMembers.find(among: members, heldPort: port).isEmpty)
        #expect(RunningMembers.find(among: members, heldPort: nil).count == 1)
        #expect(RunningMembers.find(among: members, heldPort: 1).count == 1)
    }
}
