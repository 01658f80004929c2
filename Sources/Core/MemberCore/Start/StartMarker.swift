package import MartletIOInterfaces
import MartletPrimitives

/// An empty file beside the log, by which one start tells the next what has happened. The raw value is its name.
package enum StartMarker: String, Sendable, CaseIterable {
    /// The member may have forgotten votes and acknowledgements. See `LostLog`.
    case recovering
    /// The operator has ended a recovery, and the member has not followed a leader since.
    case lossAccepted = "loss-accepted"
    /// The recovery has begun on an empty disk.
    case emptied
    /// The recovery has begun because the member has run on another disk. Only the doctor reads this marker.
    case duplicate
    /// The last start had `--force-new-cluster`, or the data was restored after it.
    case forced
    /// The member has bootstrapped a cluster, and has then met another cluster that knows it from before.
    case displaced
    /// The member has found another member of its cluster serving a restore.
    case superseded
    /// The member was alone, and has met a cluster that has come from its data since.
    case outgrown
    /// A restore has created these files, and the members of the old cluster may keep running beside this one.
    case beside
}

/// The markers of one member.
package struct StartMarkers {
    private let directory: String
    private let fileSystem: any FileSystem

    /// - Parameter directory: the log's directory.
    package init(in directory: String, _ fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    package func has(_ marker: StartMarker) throws(IOError) -> Bool { try fileSystem.exists(path(marker)) }

    func all() throws(IOError) -> Set<StartMarker> {
        guard try fileSystem.exists(directory) else { return [] }
        return Set(try fileSystem.list(directory).compactMap(StartMarker.init(rawValue:)))
    }

    /// Creates the marker durably, and the directory if need be.
    package func set(_ marker: StartMarker) throws(IOError) {
        try fileSystem.createDirectory(directory)
        try fileSystem.syncDirectory(parentDirectory(of: directory))
        try fileSystem.open(path(marker), .create).close()
        try fileSystem.syncDirectory(directory)
    }

    /// Removes the marker durably, if it exists.
    package func clear(_ marker: StartMarker) throws(IOError) {
        guard try has(marker) else { return }
        try fileSystem.remove(path(marker))
        try fileSystem.syncDirectory(directory)
    }

    func rename(_ marker: StartMarker, to other: StartMarker) throws(IOError) {
        try fileSystem.rename(path(marker), to: path(other))
        try fileSystem.syncDirectory(directory)
    }

    private func path(_ marker: StartMarker) -> String { directory + "/" + marker.rawValue }
}
