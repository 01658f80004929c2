import MartletBackupCore
import MartletPrimitives

/// A backup location in memory. Files have names and sizes, but no contents. The contents are checked against the name
/// when a file is written, and damage is a flag.
final class SimulatedLocation {
    enum Fault: CaseIterable {
        case isDown, hangs, refusesReads, refusesRemovals, garbles, losesResponses
    }

    struct Stored {
        var file: BackupFile
        /// True if the file was truncated or garbled.
        var isBad = false
        /// The processes that can notice damage to the file, because they know its earlier size or have read it back.
        var witnesses: Set<Int> = []

        var name: BackupName { file.name }
        var sizeBytes: Int { file.sizeBytes ?? 0 }
    }

    static let snapshotBytes = 10_000

    var capacityBytes = Int.max
    /// The kubelet evicts its pods when less than this is free.
    var evictionBytes = 0
    /// Replaces the capacity and that limit in the last phase.
    var disk: SharedDisk?
    var faults: Set<Fault> = []
    /// The time that the manual allows a member to notice damage.
    private let noticeMilliseconds: Int
    /// The time by which every leader must have noticed the last damage.
    private var noticeDeadline = 0
    /// The time by which a leader that already reports a lag must have noticed the full extent of the last damage.
    private var reviewDeadline = 0
    /// The time until which an outage hides the files from a member.
    private var hiddenUntil = 0
    /// The files of a disk that is not mounted.
    var away: [Stored] = []
    /// Increases with every change of the files, so that the checker can cache its results.
    private(set) var version = 0
    private(set) var files: [Stored] = []
    /// The highest number of files that the location has contained.
    private var namesMax = 0
    /// The time that the manual adds for a listing of this many names.
    private let listingMilliseconds: (Int) -> Int

    init(noticeMilliseconds: Int, listingMilliseconds: @escaping (Int) -> Int) {
        self.noticeMilliseconds = noticeMilliseconds
        self.listingMilliseconds = listingMilliseconds
    }

    var usedBytes: Int { files.reduce(0) { $0 + $1.sizeBytes } }

    var room: LocationRoom {
        if let disk { return disk.room(beside: files) }

        let diskBytes = min(capacityBytes, 1 << 40)
        var room = LocationRoom(freeBytes: max(0, diskBytes - usedBytes), diskBytes: diskBytes)
        room.evictionBytes = evictionBytes
        room.marginBytes = evictionBytes / 2
        room.smallBytes = Self.snapshotBytes / 2
        return room
    }

    func fits(_ bytes: Int) -> Bool {
        guard let disk else { return usedBytes + bytes <= capacityBytes }
        return room.freeBytes - SharedDisk.wholeBlocks(bytes) >= disk.reserveBytes
    }

    func usage(extras: Set<String>) -> SharedDisk.Usage {
        let whole = files.filter { !$0.file.isPart }
        return SharedDisk.Usage(
            freeBytes: room.freeBytes,
            incrementalBytes: SharedDisk.bytes(of: whole.filter { $0.name.kind == .changes }),
            extraBytes: SharedDisk.bytes(of: whole.filter { extras.contains($0.name.text) }))
    }

    /// Notes that files were lost or spoiled without their writer's knowledge.
    func noteDamage(at time: Int) {
        noticeDeadline = max(noticeDeadline, max(time, hiddenUntil) + noticeMilliseconds)
        reviewDeadline = max(reviewDeadline, noticeDeadline)
    }

    /// Notes that a member cannot see the files up to a time. Damage that it has not noticed yet stays unnoticed.
    func noteHidden(at time: Int, until end: Int) {
        hiddenUntil = max(hiddenUntil, end)
        if mayHideDamage(at: time) { noteDamage(at: time) }
        if mayHideExtent(at: time) { reviewDeadline = max(reviewDeadline, hiddenUntil + noticeMilliseconds) }
    }

    /// Returns whether a leader may still be unaware of the last damage.
    func mayHideDamage(at time: Int) -> Bool { time <= noticeDeadline }

    /// Returns whether a leader may still be unaware of how much the last damage has destroyed. To find that out for a
    /// chain without a snapshot, it must list the whole location, and the manual allows more time for a longer listing.
    func mayHideExtent(at time: Int) -> Bool {
        time <= reviewDeadline + listingMilliseconds(namesMax)
    }

    /// The time that the manual allows for a new listing of the whole location.
    var reviewMilliseconds: Int { noticeMilliseconds + listingMilliseconds(namesMax) }

    func stored(_ name: BackupName) -> Stored? { files.first { !$0.file.isPart && $0.name.text == name.text } }

    func change(_ body: (inout [Stored]) -> Void) {
        body(&files)
        version += 1
        namesMax = max(namesMax, files.count)
    }

    func put(_ stored: Stored) {
        change { files in
            files.removeAll { $0.name.text == stored.name.text && ($0.file.isPart || !stored.file.isPart) }
            files.append(stored)
        }
    }

    func list(_ scope: ListingScope, by process: Int) -> [BackupFile] {
        var listed: [BackupFile] = []
        for position in files.indices where Self.isIn(scope, files[position].file) {
            if !files[position].isBad { files[position].witnesses.insert(process) }
            listed.append(files[position].file)
        }
        return listed
    }

    private static func isIn(_ scope: ListingScope, _ file: BackupFile) -> Bool {
        switch scope {
        case .all: true
        case .chain(let chain, let first): file.name.first >= first && file.name.chain == chain
        case .files(let names): !file.isPart && names.contains { $0.first == file.name.first && $0 == file.name }
        }
    }
}
