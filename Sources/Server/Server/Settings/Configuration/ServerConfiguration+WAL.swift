import MartletDataTransfer
import MartletSystemIO
import MartletWriteAheadLog

extension ServerConfiguration {
    /// The segment size, retention, padding and geometry of the write-ahead log.
    var logOptions: WALOptions {
        // The log of a volatile store takes memory, and there are no followers to keep entries for.
        let isVolatile = volatile.durableURL != nil
        if isVolatile { return WALOptions(segmentBytes: 512 << 10, retainedBytes: 0) }

        // Most writes of an idle control plane are smaller than this limit, so each dirties one block instead of two.
        var options = WALOptions()
        options.paddedBytesMax = 768
        options.geometry = DiskGeometry(
            blockBytes: SystemFileSystem().blockBytes(directory.log), pageBytes: SystemFileSystem.pageBytes)
        return options
    }
}
