/// A set of events, by their numbers. Its hot loops use `while`, which is far faster without optimisation.
struct EventSet {
    private var words: [UInt64] = []

    var numbers: [Int] {
        var numbers: [Int] = []
        numbers.reserveCapacity(64)
        for position in words.indices {
            var word = words[position]
            while word != 0 {
                numbers.append(64 * position + word.trailingZeroBitCount)
                word &= word - 1
            }
        }
        return numbers
    }

    func contains(_ number: Int) -> Bool { word(at: number / 64) & bit(number) != 0 }

    func isSubset(of other: EventSet) -> Bool {
        var position = 0
        while position < words.count {
            if words[position] & ~other.word(at: position) != 0 { return false }
            position += 1
        }
        return true
    }

    mutating func insert(_ number: Int) {
        if contains(number) { return }
        while words.count <= number / 64 { words.append(0) }
        words[number / 64] |= bit(number)
    }

    mutating func remove(_ number: Int) {
        if contains(number) { words[number / 64] &= ~bit(number) }
    }

    mutating func subtract(_ other: EventSet) {
        var position = 0
        while position < words.count {
            words[position] &= ~other.word(at: position)
            position += 1
        }
    }

    private func word(at position: Int) -> UInt64 { position < words.count ? words[position] : 0 }

    private func bit(_ number: Int) -> UInt64 { 1 &<< UInt64(number % 64) }
}
