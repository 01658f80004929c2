import MartletBackups
import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Synchronization

/// A directory whose calls run on another thread. A network share can hold a system call for ever, and the caller
/// must still be able to close the store's image and to stop. Used by one thread at a time.
final class GuardedDirectory: BackupLocation {
    private static let pollMilliseconds = 100
    /// A call is abandoned after this time without progress.
    private static let timeoutSeconds: UInt64 = 120
    /// The timeout while the member stops. It is long enough for the last incremental file.
    private static let graceSeconds: UInt64 = 5

    /// What the caller and the thread of one call share.
    private final class Call: @unchecked Sendable {
        enum Phase {
            case working, wantsChunk, done
            case hasChunk(Result<Bytes?, any Error>)
            case abandoned
        }

        let phase = Mutex(Phase.working)
        let toCaller = Signal()
        let toThread = Signal()
        /// Only the call's thread uses it.
        let body: (_ next: () throws -> Bytes?) -> Void

        init(_ body: @escaping (_ next: () throws -> Bytes?) -> Void) { self.body = body }

        var isDone: Bool { phase.withLock { if case .done = $0 { true } else { false } } }

        func run() {
            body(nextChunk)
            phase.withLock { $0 = .done }
            toCaller.raise()
        }

        private func nextChunk() throws -> Bytes? {
            while true {
                let outcome: Result<Bytes?, any Error>? = phase.withLock { phase in
                    switch phase {
                    case .abandoned: return .failure(CancellationError())
                    case .hasChunk(let result):
                        phase = .working
                        return result
                    case .working, .wantsChunk, .done:
                        phase = .wantsChunk
                        return nil
                    }
                }
                if let outcome { return try outcome.get() }

                toCaller.raise()
                toThread.wait()
            }
        }
    }

    private let directory: any BackupLocation
    private let path: String
    private let pause: BackupPause
    /// A call that was abandoned. No other call starts until it has returned, so a hung directory blocks at most one
    /// thread.
    private var stuck: (call: Call, thread: WorkerThread)?

    /// - Parameter pause: Called now and then while a call is under way.
    init(_ directory: any BackupLocation, path: String, pause: @escaping BackupPause) {
        self.directory = directory
        self.path = path
        self.pause = pause
    }

    func names() throws -> [String] { try perform { [directory] _ in try directory.names() } }

    func entries(withPrefix prefix: String, after start: String) throws -> [LocationEntry] {
        try perform { [directory] _ in try directory.entries(withPrefix: prefix, after: start) }
    }

    func entries(named names: [String]) throws -> [LocationEntry] {
        try perform { [directory] _ in try directory.entries(named: names) }
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        try perform(chunks: next) { [directory] in try directory.write(name, chunks: $0) }
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        try perform { [directory] _ in try directory.read(name, range: range) }
    }

    func remove(_ name: String) throws { try perform { [directory] _ in try directory.remove(name) } }

    func room() throws -> LocationRoom? { try perform { [directory] _ in try directory.room() } }

    /// Runs `body` on a new thread. The chunks that it asks for are produced on the caller's thread.
    private func perform<Value>(
        chunks next: () throws -> Bytes? = { nil }, _ body: @escaping (() throws -> Bytes?) throws -> Value
    ) throws -> Value {
        let timeoutError = TransferError("\(path) does not respond")
        if let stuck {
            guard stuck.call.isDone else { throw timeoutError }
            stuck.thread.join()
            self.stuck = nil
        }

        // The caller reads `result` only after it has joined the thread.
        var result: Result<Value, any Error> = .failure(timeoutError)
        let call = Call { next in result = Result { try body(next) } }
        let thread = WorkerThread.start("martlet-folder") { call.run() }

        var progressNanoseconds = SystemClock().now()
        while !call.isDone {
            if call.phase.withLock({ if case .wantsChunk = $0 { true } else { false } }) {
                let chunk = Result { try next() }
                call.phase.withLock { $0 = .hasChunk(chunk) }
                call.toThread.raise()
                progressNanoseconds = SystemClock().now()
            }

            let limitSeconds = pause(0) ? Self.graceSeconds : Self.timeoutSeconds
            if SystemClock().now() - progressNanoseconds > limitSeconds * 1_000_000_000 {
                call.phase.withLock { if case .done = $0 {} else { $0 = .abandoned } }
                call.toThread.raise()
                stuck = (call, thread)
                throw timeoutError
            }
            call.toCaller.wait(milliseconds: Self.pollMilliseconds)
        }

        thread.join()
        return try result.get()
    }
}
