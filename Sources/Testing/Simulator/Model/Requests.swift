// The requests of clients and their responses, as values. The codecs that clients use decode the responses.

package import MartletPrimitives
package import MartletStateMachine
import MartletWire

/// A record as clients see it. A deletion has neither value nor version.
package struct Record: Hashable, Sendable {
    package var key: Bytes
    package var value = Bytes()
    package var createRevision: Int64 = 0
    package var modRevision: Int64 = 0
    package var version: Int64 = 0
    package var lease: Int64 = 0

    package init(
        key: Bytes, value: Bytes = Bytes(), createRevision: Int64 = 0, modRevision: Int64 = 0, version: Int64 = 0,
        lease: Int64 = 0
    ) {
        self.key = key
        self.value = value
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.lease = lease
    }

    init(_ view: KeyValueView) {
        self.init(
            key: Bytes(copying: view.key), value: Bytes(copying: view.value), createRevision: view.createRevision,
            modRevision: view.modRevision, version: view.version, lease: view.lease)
    }
}

/// A range of keys: one key when `end` is empty, else [key, end).
package struct KeyRange: Hashable, Sendable {
    package var key: Bytes
    package var end: Bytes

    package init(key: Bytes, end: Bytes = Bytes()) {
        self.key = key
        self.end = end
    }

    /// The range of all keys that begin with `prefix`. The last byte of the prefix must be below 0xff.
    package init(prefix: Bytes) {
        key = prefix
        end = Bytes(prefix.array.dropLast() + [prefix.array[prefix.count - 1] + 1])
    }

    package func contains(_ candidate: Bytes) -> Bool {
        end.isEmpty ? candidate == key : candidate >= key && candidate < end
    }
}

/// An operation by itself or within a transaction.
package enum KeyOperation: Hashable, Sendable {
    case put(key: Bytes, value: Bytes, lease: Int64, wantsPrevious: Bool)
    case delete(KeyRange, wantsPrevious: Bool)
    case range(KeyRange)
}

/// Compares a number of a key's record for equality. The numbers of a missing key are 0.
package struct Comparison: Hashable, Sendable {
    package enum Target: Int64, Sendable { case version = 0, createRevision = 1, modRevision = 2 }

    package var key: Bytes
    package var target: Target
    package var number: Int64

    package init(key: Bytes, target: Target, number: Int64) {
        self.key = key
        self.target = target
        self.number = number
    }
}

/// A request that goes through the log.
package enum Request: Hashable, Sendable {
    case single(KeyOperation)
    case txn(compares: [Comparison], success: [KeyOperation], failure: [KeyOperation])
    case compact(Int64)
    case grant(id: Int64, ttlSeconds: Int64)
    case revoke(Int64)
    case checkpoint([Checkpoint])
    /// The number of a `StateMachine.AlarmAction`, the member, and the kind of alarm.
    case alarm(Int32, MemberID, AlarmKind)
    case access(AccessChange)
    /// A request of the cluster itself, which changes no key and no lease.
    case other

    package struct Checkpoint: Hashable, Sendable {
        package var id: Int64
        package var remainingSeconds: Int64
    }
}

/// The result of one operation.
package enum OperationResult: Hashable, Sendable {
    case put(previous: Record?)
    case delete(count: Int64, previous: [Record])
    case range([Record])
}

/// The result of a request.
package enum RequestResult: Hashable, Sendable {
    case single(OperationResult)
    case txn(succeeded: Bool, [OperationResult])
    case lease(id: Int64, ttlSeconds: Int64)
    case alarms([Alarm])
    case done
    case refused(RequestError)
}

/// The result of a request, with the revision in the response's header.
package struct Response: Hashable, Sendable {
    package var result: RequestResult
    /// 0 for a response without a revision.
    package var revision: Int64

    package init(_ result: RequestResult, revision: Int64) {
        self.result = result
        self.revision = revision
    }
}
