import MartletPrimitives
import MartletRaftCore

/// Linearizable reads that wait for a read index. Reads share one numbered ReadIndex request, called a question, if
/// they arrived before it was sent.
struct WaitingReads {
    struct Read {
        let context: UInt64
        let tick: UInt64
    }

    struct Question {
        let number: UInt64
        let reads: [Read]
        let tick: UInt64
        /// The leader that was asked, and its term; `.none` for this member itself.
        let leader: MemberID
        let term: Term
    }

    private var waiting: [Read] = []
    /// Unanswered questions, oldest first. At most one of them is addressed to another member.
    private var questions: [Question] = []
    private var nextNumber: UInt64
    private var count = 0

    init(firstNumber: UInt64) { nextNumber = firstNumber }

    var hasWaiting: Bool { !waiting.isEmpty }
    var isAsking: Bool { !questions.isEmpty }

    func checkInvariants(countMax: Int) {
        invariant(count == questions.reduce(waiting.count) { $0 + $1.reads.count }, "waiting reads are miscounted")
        invariant(count <= countMax, "more reads wait than the limit allows")
        invariant(questions.count { $0.leader != .none } <= 1, "a follower has two read index requests in flight")
    }

    /// Adds a read; false when there are too many.
    mutating func add(context: UInt64, tick: UInt64, countMax: Int) -> Bool {
        guard count < countMax else { return false }
        count += 1
        waiting.append(Read(context: context, tick: tick))
        return true
    }

    /// Moves all waiting reads into a new question, and returns its number.
    mutating func ask(leader: MemberID, term: Term, tick: UInt64) -> UInt64 {
        let question = Question(number: nextNumber, reads: waiting, tick: tick, leader: leader, term: term)
        nextNumber += 1
        waiting = []
        questions.append(question)
        return question.number
    }

    /// Removes an answered question and returns its reads. The result is empty for a question that was taken back.
    mutating func respond(_ number: UInt64) -> [Read] {
        guard let position = questions.firstIndex(where: { $0.number == number }) else { return [] }
        let reads = questions.remove(at: position).reads
        count -= reads.count
        return reads
    }

    /// Abandons a question. The next question includes its reads.
    mutating func takeBack(_ number: UInt64) {
        guard let position = questions.firstIndex(where: { $0.number == number }) else { return }
        waiting = questions.remove(at: position).reads + waiting
    }

    /// Abandons the question to another member if the leader or the term has changed, or if the question was sent
    /// at or before `tick`.
    mutating func takeBackStale(leader: MemberID, term: Term, askedThrough tick: UInt64?) {
        let stale = questions.filter { question in
            guard question.leader != .none else { return false }
            if question.leader != leader || question.term != term { return true }
            return tick.map { question.tick <= $0 } ?? false
        }
        for question in stale { takeBack(question.number) }
    }

    /// Times out the reads that arrived at or before `tick` and are in no question. Returns their request IDs.
    mutating func expire(through tick: UInt64) -> [UInt64] {
        let expired = waiting.filter { $0.tick <= tick }
        if expired.isEmpty { return [] }
        waiting.removeAll { $0.tick <= tick }
        count -= expired.count
        return expired.map(\.context)
    }
}
