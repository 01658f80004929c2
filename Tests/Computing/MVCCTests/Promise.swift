import MartletPrimitives
import Testing

@testable import MartletMVCC

/// The expected rows for an operation of a transaction. They must stay the same however late they are read.
struct Promise {
    let query: ModelQuery
    let point: ReadPoint
    /// The field number of the rows.
    let field: UInt32
    let expected: ModelAnswer
    /// The pin is set at the end of the transaction.
    var pin: HistoryPin?

    func check(_ reader: StoreReader) {
        let answer = Driver.answer { () throws(StoreError) in
            try query.with { (query) throws(StoreError) in
                var query = query
                query.point = point
                query.rowField = field
                return try reader.plan(query)
            }
        }
        guard case .success(let found) = answer else {
            Issue.record("\(query): \(answer)")
            return
        }

        #expect(found.rows == expected.rows, "\(query) at \(point)")
        #expect(found.count == expected.count, "\(query) at \(point)")
        #expect(found.more == expected.more, "\(query) at \(point)")
    }
}

extension Driver {
    /// Stores the expected rows of a transaction. Reads some of them now and the others later.
    mutating func keep(_ promises: [Promise]) {
        for var promise in promises {
            promise.pin = store.pinHistory(promise.point.wholeRevision)
            self.promises.append(promise)
        }

        while !self.promises.isEmpty, self.promises.count > 20 || random.chance(oneIn: 2) {
            self.promises.remove(at: random.next(in: 0..<self.promises.count)).check(reader)
        }
    }
}
