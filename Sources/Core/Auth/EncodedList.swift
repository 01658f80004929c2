import MartletPrimitives
import MartletWire

/// An element of an `EncodedList`.
protocol ListElement: WireEncodable, Sendable {
    /// The number of the repeated field in its message.
    static var fieldNumber: UInt32 { get }
    /// The list is in ascending order of these keys.
    var sortKey: Bytes { get }
    init(decoding bytes: UnsafeRawBufferPointer) throws(WireError)
}

/// A sorted, repeated field of a stored record, kept in its encoding.
///
/// A user or a role is stored as one record, so each change writes the whole list. In this form that takes a binary
/// search and a copy of memory, and no work for each element.
struct EncodedList<Element: ListElement>: Sendable {
    /// All elements, each with its tag and its length.
    private(set) var bytes: [UInt8] = []
    /// The offset of each element in `bytes`, and the offset of the end.
    private var offsets = [0]
    /// False if the elements came in another order. Searches then examine all of them.
    private(set) var isSorted = true

    init(_ elements: [Element]) {
        for element in elements { replace(count..<count, with: element) }
        isSorted = zip(elements, elements.dropFirst()).allSatisfy { $0.sortKey <= $1.sortKey }
    }

    var count: Int { offsets.count - 1 }
    var elements: [Element] { (0..<count).map { self[$0] } }

    subscript(position: Int) -> Element {
        bytes.withUnsafeBytes { bytes in
            var reader = ProtoReader(UnsafeRawBufferPointer(rebasing: bytes[offsets[position]..<offsets[position + 1]]))
            do throws(WireError) {
                _ = try reader.nextField()
                return try Element(decoding: try reader.bytes())
            } catch {
                invariantFailed("a stored auth record is malformed: \(error)")
            }
        }
    }

    /// The positions of the elements with this key, in ascending order.
    func positions(of key: Bytes) -> [Int] {
        guard isSorted else { return (0..<count).filter { self[$0].sortKey == key } }
        return Array(firstPosition { $0 >= key }..<firstPosition { $0 > key })
    }

    /// Inserts an element before the first one with a greater key.
    mutating func insert(_ element: Element) {
        let position = firstPosition { $0 > element.sortKey }
        replace(position..<position, with: element)
    }

    mutating func remove(at position: Int) { replace(position..<position + 1, with: nil) }

    /// Replaces an element by one with the same key.
    mutating func update(at position: Int, to element: Element) { replace(position..<position + 1, with: element) }

    private func firstPosition(where isAfter: (Bytes) -> Bool) -> Int {
        guard isSorted else { return (0..<count).first { isAfter(self[$0].sortKey) } ?? count }

        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if isAfter(self[middle].sortKey) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        return low
    }

    private mutating func replace(_ positions: Range<Int>, with element: Element?) {
        let field = element.map { element in
            Bytes(count: ProtoSize.message(Element.fieldNumber, element)) { buffer in
                var writer = ProtoWriter(buffer)
                writer.message(Element.fieldNumber, element)
            }
        }

        let old = offsets[positions.lowerBound]..<offsets[positions.upperBound]
        bytes.replaceSubrange(old, with: field?.array ?? [])

        let growth = (field?.count ?? 0) - old.count
        offsets.withUnsafeMutableBufferPointer { offsets in
            for position in positions.upperBound..<offsets.count { offsets[position] &+= growth }
        }
        offsets.replaceSubrange(positions, with: field == nil ? [] : [old.lowerBound])
    }
}
