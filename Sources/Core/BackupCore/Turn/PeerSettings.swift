import MartletPrimitives

/// What a member knows of the other members' backup settings. A side file keeps them across restarts, because a member
/// often leads just because another is down. If that file is unreadable, each other member is assumed to encrypt and to
/// keep every backup, until it has responded.
///
/// Format of the file: a line `sum CRC` over the rest; a line with the ID of each member that has a recipient; and a
/// line `keeps ID NEWEST DAILY WEEKLY INTERVAL` for each member that has responded, without the numbers if it has no
/// rule. Release 0.4.0 writes and reads only the lines with an ID.
struct PeerSettings: Sendable {
    struct Verdict {
        /// The names of the members that have a recipient.
        var encrypting: [String] = []
        /// The names of the members that may have a recipient.
        var unknown: [String] = []
        /// False if the member has just started, and has not heard from all others yet.
        var isDecided = true
    }

    struct Response {
        /// Nil if the member's release does not support the request.
        let announcement: BackupAnnouncement?
        let milliseconds: Int
    }

    private struct Record: Equatable {
        var encrypting: Set<MemberID> = []
        /// The rule is nil for a member that makes no backups, or whose release does not tell it.
        var rules: [MemberID: RetentionRule?] = [:]
    }

    private static let ageMillisecondsMax = 1000
    /// The time after the start during which a member that has not responded yet may have a recipient.
    private static let graceMilliseconds = 15_000

    private var record = Record()
    /// The content of the side file; nil if the file is unreadable.
    private var saved: Record?
    /// The members whose settings were lost with an unreadable file, and that have not responded since.
    private var doubtful: [MemberID] = []
    /// The last response of each member to this process.
    private var responses: [MemberID: Response] = [:]
    private var askedMilliseconds: Int?
    private let startMilliseconds: Int

    init(_ file: BackupNote, _ member: BackupMember) {
        startMilliseconds = member.milliseconds
        switch file {
        case .missing: saved = Record()
        case .unreadable: saved = nil
        case .text(let text): saved = Self.parse(text)
        }

        record = saved ?? Record()
        if saved == nil { doubtful = member.others.map(\.id) }
    }

    /// The members to ask for their settings; nil if no request is due.
    func question(_ member: BackupMember) -> [MemberID]? {
        if member.others.isEmpty || member.isStopping { return nil }
        if let askedMilliseconds, member.milliseconds - askedMilliseconds < Self.ageMillisecondsMax { return nil }
        return member.others.map(\.id)
    }

    mutating func note(_ news: [PeerAnnouncement], _ member: BackupMember) {
        askedMilliseconds = member.milliseconds
        for response in news {
            responses[response.id] = Response(announcement: response.announcement, milliseconds: member.milliseconds)
            record.rules.updateValue(response.announcement?.rule, forKey: response.id)
            if response.announcement?.hasRecipient == true { record.encrypting.insert(response.id) }
            if response.announcement?.hasRecipient == false { record.encrypting.remove(response.id) }
        }

        doubtful = doubtful.filter { id in responses[id] == nil && member.others.contains { $0.id == id } }
    }

    func response(of id: MemberID) -> Response? { responses[id] }

    /// Decides whether a member without a recipient may write unencrypted backups.
    func verdictOnClearText(_ member: BackupMember) -> Verdict {
        var verdict = Verdict()
        verdict.encrypting = member.others.filter { record.encrypting.contains($0.id) }.map(Self.title)

        let isGraceOver = member.milliseconds - startMilliseconds > Self.graceMilliseconds
        verdict.isDecided = isGraceOver || member.others.allSatisfy { responses[$0.id] != nil }
        if isGraceOver { verdict.unknown = member.others.filter { doubtful.contains($0.id) }.map(Self.title) }
        return verdict
    }

    func knownRules(_ member: BackupMember) -> [RetentionRule] {
        member.others.compactMap { record.rules[$0.id] ?? nil }
    }

    /// The names of the members that have started, and have never told this one their settings.
    func unheard(_ member: BackupMember) -> [String] {
        member.others.filter { !$0.name.isEmpty && record.rules[$0.id] == nil }.map(Self.title)
    }

    /// The new content of the file; nil if it stays as it is. An unreadable file stays until all members have
    /// responded.
    mutating func takeChangedNote() -> BackupNote? {
        guard record != saved, doubtful.isEmpty else { return nil }
        saved = record

        var lines = record.encrypting.sorted().map { "\($0)\n" }
        for id in record.rules.keys.sorted() {
            let numbers = (record.rules[id] ?? nil)?.numbers ?? []
            lines.append((["keeps", "\(id)"] + numbers.map { "\($0)" }).joined(separator: " ") + "\n")
        }

        let body = lines.joined()
        return .text(Self.heading(of: body[...]) + "\n" + body)
    }

    private static func title(_ other: BackupMember.Other) -> String { other.name.isEmpty ? "\(other.id)" : other.name }

    private static func heading(of body: Substring) -> String {
        "sum " + Array(body.utf8).withUnsafeBytes { CRC32C.checksum($0) }.hex(width: 8)
    }

    /// An empty file counts as unreadable, because a file that has lost its content looks the same.
    private static func parse(_ text: String) -> Record? {
        guard text.hasSuffix("\n") else { return nil }

        var body = text[...]
        let hasSum = text.hasPrefix("sum ")
        if hasSum {
            let line = text.prefix { $0 != "\n" }
            body = text.dropFirst(line.count + 1)
            guard line == heading(of: body) else { return nil }
        }

        var record = Record()
        for words in body.split(separator: "\n").map({ $0.split(separator: " ") }) {
            if words.count == 1, let id = UInt64(words[0], radix: 16) {
                record.encrypting.insert(MemberID(id))
            } else if hasSum, words.count > 1, words[0] == "keeps", let id = UInt64(words[1], radix: 16) {
                let numbers = words.dropFirst(2).compactMap { UInt32($0) }.map { Int($0) }
                record.rules.updateValue(RetentionRule(numbers: numbers), forKey: MemberID(id))
            } else {
                return nil
            }
        }
        return record
    }
}
