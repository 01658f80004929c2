/// The line differences between two texts.
enum LineDiff {
    /// Number of equal lines before and after a change.
    private static let contextLines = 3
    /// The search for the shortest edit takes quadratic time, so it gets at most this many lines at once.
    private static let searchedLinesMax = 400

    /// The hunks of a unified diff; empty for equal texts.
    static func unified(from old: String, to new: String) -> String {
        let before = lines(old)
        let after = lines(new)
        let edits = script(before, after)

        var text = ""
        var index = 0
        // The numbers of old and new lines before the edit at `counted`.
        var counted = 0
        var oldLines = 0
        var newLines = 0
        while index < edits.count {
            guard edits[index].kind != .keep else {
                index += 1
                continue
            }

            let start = max(0, index - contextLines)
            var end = index
            var unchangedLines = 0
            // Changes are in one hunk if their contexts touch.
            while end < edits.count, unchangedLines <= 2 * contextLines {
                unchangedLines = edits[end].kind == .keep ? unchangedLines + 1 : 0
                end += 1
            }
            end -= max(0, unchangedLines - contextLines)

            oldLines += count(edits[counted..<start], without: .insert)
            newLines += count(edits[counted..<start], without: .delete)
            counted = start
            text += hunk(edits[start..<end], oldLines, newLines)
            index = end
        }
        return text
    }

    private enum Kind { case keep, delete, insert }
    private typealias Edit = (kind: Kind, line: Substring)

    private static func lines(_ text: String) -> [Substring] {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        if lines.last == "" { lines.removeLast() }
        return lines
    }

    private static func count(_ edits: ArraySlice<Edit>, without kind: Kind) -> Int { edits.count { $0.kind != kind } }

    private static func hunk(_ edits: ArraySlice<Edit>, _ oldLines: Int, _ newLines: Int) -> String {
        let old = count(edits, without: .insert)
        let new = count(edits, without: .delete)
        let oldStart = oldLines + (old > 0 ? 1 : 0)
        let newStart = newLines + (new > 0 ? 1 : 0)

        var text = "@@ -\(oldStart),\(old) +\(newStart),\(new) @@\n"
        for edit in edits {
            switch edit.kind {
            case .keep: text += " "
            case .delete: text += "-"
            case .insert: text += "+"
            }
            text += edit.line + "\n"
        }
        return text
    }

    /// The edits that change one list of lines into the other, deletions before insertions.
    private static func script(_ before: [Substring], _ after: [Substring]) -> [Edit] {
        // Lines become numbers, which are equal for the same bytes.
        var numbers: [[UInt8]: Int] = [:]
        func number(_ line: Substring) -> Int {
            let bytes = Array(line.utf8)
            if let known = numbers[bytes] { return known }
            let next = numbers.count
            numbers[bytes] = next
            return next
        }

        let left = before.map(number)
        let right = after.map(number)

        // Long texts are split at lines that they share, and the sections in between are compared separately.
        var removed: Set<Int> = []
        var inserted: Set<Int> = []
        var start = (old: 0, new: 0)
        let isLong = left.count + right.count > searchedLinesMax
        for end in (isLong ? anchors(left, right) : []) + [(old: left.count, new: right.count)] {
            compare(left[start.old..<end.old], right[start.new..<end.new], &removed, &inserted)
            start = (end.old + 1, end.new + 1)
        }

        var edits: [Edit] = []
        var old = 0
        var new = 0
        while old < before.count || new < after.count {
            if removed.contains(old) {
                edits.append((.delete, before[old]))
                old += 1
            } else if inserted.contains(new) {
                edits.append((.insert, after[new]))
                new += 1
            } else {
                edits.append((.keep, before[old]))
                old += 1
                new += 1
            }
        }
        return edits
    }

    /// Records the lines that differ between two sections. If the sections are too long to search, everything between
    /// their common prefix and suffix counts as replaced.
    private static func compare(
        _ left: ArraySlice<Int>, _ right: ArraySlice<Int>, _ removed: inout Set<Int>, _ inserted: inout Set<Int>
    ) {
        var left = left
        var right = right
        while !left.isEmpty, left.first == right.first {
            left = left.dropFirst()
            right = right.dropFirst()
        }
        while !left.isEmpty, left.last == right.last {
            left = left.dropLast()
            right = right.dropLast()
        }

        guard left.count + right.count <= searchedLinesMax else {
            removed.formUnion(left.indices)
            inserted.formUnion(right.indices)
            return
        }

        for change in right.difference(from: left) {
            switch change {
            case .remove(let offset, _, _): removed.insert(left.startIndex + offset)
            case .insert(let offset, _, _): inserted.insert(right.startIndex + offset)
            }
        }
    }

    /// The longest sequence of lines that each text has once, and in the same order (patience sorting).
    private static func anchors(_ left: [Int], _ right: [Int]) -> [(old: Int, new: Int)] {
        func uniqueIndices(_ lines: [Int]) -> [Int: Int] {
            Dictionary(zip(lines, lines.indices)) { _, _ in -1 }.filter { $0.value >= 0 }
        }
        let inLeft = uniqueIndices(left)
        let inRight = uniqueIndices(right)

        var pairs: [(old: Int, new: Int, previous: Int?)] = []
        // For each length, the pair that ends a sequence of this length earliest.
        var ends: [Int] = []
        for (old, line) in left.enumerated() where inLeft[line] != nil {
            guard let new = inRight[line] else { continue }

            var low = 0
            var high = ends.count
            while low < high {
                let middle = (low + high) / 2
                if pairs[ends[middle]].new < new { low = middle + 1 } else { high = middle }
            }

            pairs.append((old, new, low > 0 ? ends[low - 1] : nil))
            if low == ends.count { ends.append(pairs.count - 1) } else { ends[low] = pairs.count - 1 }
        }

        guard let last = ends.last else { return [] }
        return sequence(first: last) { pairs[$0].previous }.map { (old: pairs[$0].old, new: pairs[$0].new) }.reversed()
    }
}
