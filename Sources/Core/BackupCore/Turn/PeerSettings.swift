import MartletPrimitives

/// What a member knows of the others' backup settings. A side file keeps it across restarts, because a member often leads
/// just because another is down. If that file is unreadable, every other member may encrypt and may keep any backup,
/// until it has answered.
///
/// Format of the file: a line `sum CRC` over the rest; a line with the ID of each member that has a recipient; and a line
/// `keeps ID NEWEST DAILY WEEKLY INTERVAL` for each member that has answered, without the numbers if it has no rule.
/// Release 0.4.0 writes and reads only the lines with an ID.
struct PeerSettings: Sendable {
    struct Verdict {
        /// The names of the members that have a recipient.
        var encrypting: [String] = []
        /// The names of those that may have one.
        var unknown: [String] = []
        /// False if the member has just started, and has not heard from all others yet.
        var isDecided = true
    }

    struct Response {
        /// Nil for a member of a release that does not know the question.
        let announcement: BackupAnnouncement?
        let milliseconds: Int
    }

    private struct Record: Equatable {
        var encrypting: Set<MemberID> = []
        /// The rule is nil for a member that makes no backups, or whose release does not tell it.
        var rules: [MemberID: RetentionRule?] = [:]
    }

    private static let ageMillisecondsMax = 1000
    /// The time after the start for which a member that has never answered may have a recipient.
    private static let graceMilliseconds = 15_000

    private var record = Record()
    /// Nil if the file is unreadable.
    private var saved: Record?
    /// The members about which an unreadable file may have told, until they answer.
    private var doubtful: [MemberID] = []
    /// The last answer of each member to this process.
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

    /// The members to ask; nil if their answers are fresh.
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

    /// Decides for a member without a recipient.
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

    /// The new content of the file. An unreadable one stays as long as it leaves a doubt.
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
