import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO

/// What a member must know for a repair and cannot read from a damaged store. It is a file beside the log.
///
/// The file starts with little-endian numbers of 8 bytes: the cluster ID, the member ID, the bootstrap ID, and the ages
/// of the last repairs. The members (`MemberList`) follow, and a last number is the CRC-32C of all bytes before it.
struct RepairNote: Equatable {
    private static let numberCount = 3 + RepairRules.repairsMax

    var clusterID: UInt64
    var memberID: MemberID
    /// The cluster's bootstrap ID (`MetaKeys.bootstrap`); 0 if it is unknown.
    var bootstrap: UInt64 = 0
    var members: [ClusterMember] = []
    /// The `RepairAge.number` of each recent repair, the newest last.
    private var repairTimes = [Int64](repeating: 0, count: RepairRules.repairsMax)

    init(clusterID: UInt64, memberID: MemberID) {
        self.clusterID = clusterID
        self.memberID = memberID
    }

    /// Returns nil if the file is missing or damaged.
    init?(reading configuration: ServerConfiguration) {
        guard let bytes = try? SystemFileSystem().contents(Self.path(configuration)).array,
            bytes.count >= 8 * Self.numberCount + 8, case let body = Array(bytes.dropLast(8)),
            Self.checksum(body).array == Array(bytes.suffix(8)),
            let numbers = LittleEndianNumbers.decode(Bytes(Array(body.prefix(8 * Self.numberCount)))),
            let members = MemberList.decode(Bytes(Array(body.dropFirst(8 * Self.numberCount))))
        else { return nil }

        clusterID = UInt64(bitPattern: numbers[0])
        memberID = MemberID(UInt64(bitPattern: numbers[1]))
        bootstrap = UInt64(bitPattern: numbers[2])
        repairTimes = Array(numbers[3...])
        self.members = members
    }

    var others: [ClusterMember] { members.filter { $0.id != memberID } }
    var allowsRepair: Bool { RepairRules.allowsRepair(after: repairTimes, now: SystemClock.uptimeSeconds) }

    mutating func countRepair() { repairTimes = repairTimes.dropFirst() + [SystemClock.uptimeSeconds] }

    /// Records the time that has passed since the repairs, because the uptime starts again at the next boot.
    mutating func ageRepairs() {
        repairTimes = repairTimes.map { RepairAge(number: $0).advanced(to: SystemClock.uptimeSeconds).number }
    }

    static func remove(_ configuration: ServerConfiguration) throws {
        let files = SystemFileSystem()
        let path = Self.path(configuration)
        guard try files.exists(path) else { return }
        try files.remove(path)
        try files.syncDirectory(parentDirectory(of: path))
    }

    func write(_ configuration: ServerConfiguration) throws {
        let files = SystemFileSystem()
        let path = Self.path(configuration)
        let numbers = [clusterID, memberID.rawValue, bootstrap].map { Int64(bitPattern: $0) } + repairTimes
        let body = LittleEndianNumbers.encode(numbers).array + MemberList.encode(members).array

        try files.replace(path, with: Bytes(body + Self.checksum(body).array))
    }

    private static func path(_ configuration: ServerConfiguration) -> String {
        configuration.directory.log + "/" + DataLayout.repairNoteName
    }

    private static func checksum(_ body: [UInt8]) -> Bytes {
        LittleEndianNumbers.encode([Int64(body.withUnsafeBytes { CRC32C.checksum($0) })])
    }
}

extension SystemClock {
    /// The time since the machine's boot; at least 1.
    static var uptimeSeconds: Int64 { Int64(SystemClock().now() / 1_000_000_000) + 1 }
}
