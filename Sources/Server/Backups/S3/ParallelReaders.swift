import Glibc
import MartletPrimitives

/// Reads small files over several connections at once, because the time of each read is that of a round trip.
final class ParallelReaders {
    private static let readerCount = 8

    /// The share of one thread. Only that thread uses it, from its start until it is joined.
    private final class Share {
        let location: any BackupLocation
        var names: [String] = []
        var count = 0
        var starts: [String: Bytes] = [:]

        init(_ location: any BackupLocation) { self.location = location }

        func read() {
            for name in names {
                // The caller reads a file again if it is left out, and reports the error.
                guard let start = try? location.read(name, range: 0..<count) else { return }
                starts[name] = start
            }
        }
    }

    /// The shares keep their connections from one call to the next.
    private var shares: [Share] = []

    /// See `BackupLocation.readStarts`.
    ///
    /// - Parameter open: Opens the location for one more thread.
    func read(_ names: [String], bytes count: Int, open: () throws -> any BackupLocation) -> [String: Bytes] {
        while shares.count < min(names.count, Self.readerCount), let location = try? open() {
            shares.append(Share(location))
        }

        var threads: [pthread_t] = []
        for (number, share) in shares.enumerated() {
            share.names = stride(from: number, to: names.count, by: shares.count).map { names[$0] }
            share.count = count

            var thread = pthread_t()
            let result = pthread_create(
                &thread, nil,
                { context in
                    Unmanaged<Share>.fromOpaque(context!).takeUnretainedValue().read()
                    return nil
                }, Unmanaged.passUnretained(share).toOpaque())
            if result == 0 { threads.append(thread) }
        }

        for thread in threads { pthread_join(thread, nil) }
        var starts: [String: Bytes] = [:]
        for share in shares { starts.merge(exchange(&share.starts, with: [:])) { first, _ in first } }
        return starts
    }
}
