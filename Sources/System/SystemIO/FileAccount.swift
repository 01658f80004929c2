internal import Glibc

/// A user and a group, as a file system sees them.
package struct FileAccount: Sendable {
    /// The part of root's access to files that a thread keeps while it acts for the account.
    package enum Privilege: Sendable {
        case nothing
        /// It may read every file, and enter every directory.
        case reading
        case everything
    }

    private typealias Exchange = @convention(c) (UInt32) -> UInt32
    private typealias Capabilities =
        @convention(c) (UnsafeMutablePointer<UInt32>, UnsafeMutablePointer<UInt32>) -> Int32

    // Swift's Glibc module does not declare these functions.
    private static let exchangeUser = unsafeBitCast(dlsym(nil, "setfsuid"), to: Exchange.self)
    private static let exchangeGroup = unsafeBitCast(dlsym(nil, "setfsgid"), to: Exchange.self)
    private static let getCapabilities = unsafeBitCast(dlsym(nil, "capget"), to: Capabilities.self)
    private static let setCapabilities = unsafeBitCast(dlsym(nil, "capset"), to: Capabilities.self)

    // These are _LINUX_CAPABILITY_VERSION_3, and the bit of CAP_DAC_READ_SEARCH.
    private static let capabilityVersion: UInt32 = 0x2008_0522
    private static let readingCapability: UInt32 = 1 << 2

    package let user: UInt32
    private let group: UInt32
    package var privilege = Privilege.nothing

    package init(user: UInt32, group: UInt32) {
        self.user = user
        self.group = group
    }

    /// True if the calling thread accesses files as root. An invalid ID only asks for the current one.
    package static var isRoot: Bool { geteuid() == 0 && exchangeUser(.max) == 0 }

    /// Runs `body` with this account's access to files. It requires root, and affects only the calling thread.
    package func act<Result, Failure>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        // A change of the user resets the capabilities, which an enclosing call may have raised.
        var header: [UInt32] = [Self.capabilityVersion, 0]
        var setsBefore = [UInt32](repeating: 0, count: 6)
        let knowsSets: Bool = Self.getCapabilities(&header, &setsBefore) == 0

        let groupBefore = Self.exchangeGroup(group)
        let userBefore = Self.exchangeUser(user)
        defer {
            _ = Self.exchangeUser(userBefore)
            _ = Self.exchangeGroup(groupBefore)
            if knowsSets { _ = Self.setCapabilities(&header, &setsBefore) }
        }

        if privilege != .nothing { regainPrivilege() }
        return try body()
    }

    /// The change of the user has turned the capabilities for files off. They are still permitted.
    private func regainPrivilege() {
        var header: [UInt32] = [Self.capabilityVersion, 0]
        // The effective, the permitted and the inheritable set come first, and then their upper halves.
        var sets = [UInt32](repeating: 0, count: 6)
        guard Self.getCapabilities(&header, &sets) == 0 else { return }

        // Containers usually lack the capability that only reads.
        let permitted: UInt32 = sets[1]
        if privilege == .reading, permitted & Self.readingCapability != 0 {
            sets[0] |= Self.readingCapability
        } else {
            sets[0] = permitted
        }
        _ = Self.setCapabilities(&header, &sets)
    }
}
