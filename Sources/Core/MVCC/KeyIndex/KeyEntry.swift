import CMartletPlatform
import MartletPrimitives
import MartletWire

/// A key in a leaf, with all its versions. 32 bytes.
///
/// The entry itself contains what a range needs of the newest version. That version's *numbers* (create revision and
/// version number) share one word. If they do not fit, or if the key has older versions, the word points to an *annex*
/// instead: a separate block of versions. The entry owns the key's bytes and the annex.
///
/// Most deletions allocate nothing, for two reasons. An annex does not store a tombstone that is the newest version.
/// And a deleted key without an annex is *folded* if the sizes allow it: its put is packed into the fields that the
/// tombstone does not need.
struct KeyEntry {
    /// One or more versions. All but the last follow in the same block, oldest first.
    private struct Annex {
        var last: KeyVersion
        /// The number of versions before `last`.
        var count: Int

        /// The size of a block for `count` earlier versions. Its capacity is a power of two, so it need not be stored.
        @inline(__always)
        static func byteCount(_ count: Int) -> Int {
            let capacity = count == 0 ? 0 : 1 &<< (Int.bitWidth - (count - 1).leadingZeroBitCount)
            return MemoryLayout<Annex>.stride + capacity * MemoryLayout<KeyVersion>.stride
        }
    }

    let key: KeyReference
    /// The revision and the record size of the newest version.
    private(set) var main: Int64 = 0
    private var sub: UInt32 = 0
    private var recordBytes: UInt32 = 0
    /// Three flags in the lowest bits. Above them is the address of the annex, or else the version number and the
    /// *age*: the distance from the create revision to `main`.
    private var bits: UInt = 0

    private static var annexFlag: UInt { 1 }
    private static var leaseFlag: UInt { 2 }
    private static var tombstoneFlag: UInt { 4 }
    private static var flagWidth: UInt { 3 }
    private static var versionWidth: UInt { 26 }
    private static var ageWidth: UInt { 35 }

    @inline(__always)
    init(copying key: UnsafeRawBufferPointer, _ version: KeyVersion, _ pool: inout IndexPool) {
        self.key = KeyReference(copying: key, to: pool.allocate(KeyReference.blockBytes(key.count)))
        let needsAnnex = Self.packed(version) == nil
        setLatest(version, annex: needsAnnex ? Self.append(version, to: nil, &pool) : nil)
    }

    /// Passes the blocks that the entry owns, and their sizes, to `deallocate`.
    func free(_ deallocate: (UnsafeMutableRawPointer, Int) -> Void) {
        deallocate(key.block, key.blockBytes)
        if let annex { deallocate(annex, Annex.byteCount(annex.pointee.count)) }
    }

    // MARK: Fields

    var keyBytes: UnsafeRawBufferPointer { key.bytes }
    var keyCount: Int { key.count }

    /// True if the newest version is a tombstone.
    var isDeleted: Bool { bits & Self.tombstoneFlag != 0 }
    var hasLease: Bool { bits & Self.leaseFlag != 0 }
    var revision: Revision { Revision(main: main, sub: sub) }
    /// The size of the stored record of a tombstone.
    var tombstoneBytes: Int { ProtoSize.bytes(1, count: key.count) }
    /// The size of the row of a key that is not deleted.
    var rowBytes: Int { latest(createRevision: 0, version: 0).rowBytes }

    /// The newest version.
    @inline(__always)
    var latest: KeyVersion {
        if isDeleted {
            return .tombstone(main: main, sub: sub, recordBytes: isFolded ? tombstoneBytes : Int(recordBytes))
        }
        return annex?.pointee.last ?? unpacked
    }

    /// The version of a key that is not deleted and has no annex.
    @inline(__always)
    private var unpacked: KeyVersion {
        let numbers = Int64(bits >> Self.flagWidth)
        let age = numbers >> Self.versionWidth
        let version = numbers & ((1 << Self.versionWidth) - 1)
        return latest(createRevision: main - age, version: version)
    }

    /// The number of versions before `latest`.
    var historyCount: Int {
        guard let annex else { return isFolded ? 1 : 0 }

        // The annex does not store the tombstone of a deleted key, so its `last` then belongs to the history.
        return annex.pointee.count + (isDeleted ? 1 : 0)
    }

    /// A version before `latest`. The oldest has index 0.
    @inline(__always)
    func older(_ index: Int) -> KeyVersion {
        guard let annex else { return unfolded }
        return index < annex.pointee.count ? Self.versions(in: annex)[index] : annex.pointee.last
    }

    /// The number of versions that a later compaction may remove: all of them, except a newest version that is a put.
    var supersededCount: Int { historyCount + (isDeleted ? 1 : 0) }

    @inline(__always)
    private var annex: UnsafeMutablePointer<Annex>? {
        bits & Self.annexFlag == 0 ? nil : UnsafeMutablePointer(bitPattern: bits & (.max << Self.flagWidth))
    }

    @inline(__always)
    private func latest(createRevision: Int64, version: Int64) -> KeyVersion {
        KeyVersion(
            main: main, sub: sub, createRevision: createRevision, version: version, hasLease: hasLease,
            recordBytes: Int(recordBytes))
    }

    private static func versions(in annex: UnsafeMutableRawPointer) -> UnsafeMutablePointer<KeyVersion> {
        (annex + MemoryLayout<Annex>.stride).assumingMemoryBound(to: KeyVersion.self)
    }

    /// The numbers of a version as they are in `bits`; nil if they do not fit.
    @inline(__always)
    private static func packed(_ version: KeyVersion) -> UInt? {
        if version.isTombstone { return 0 }
        let age = UInt(truncatingIfNeeded: version.main &- version.createRevision)
        guard age >> ageWidth == 0, version.version >> versionWidth == 0 else { return nil }
        return (age << versionWidth | UInt(version.version)) << flagWidth
    }

    // MARK: Folding

    // A folded entry stores its put in these fields, highest bits first:
    // - In `bits`: the distance from the tombstone (27 bits), the age (23), the version number (10), `hasLease` (1).
    // - In `recordBytes`: the size of the record (22 bits), the sub revision (10).

    /// True if the key is deleted, and its only older version is packed into the entry.
    private var isFolded: Bool { isDeleted && bits & Self.annexFlag == 0 && bits >> Self.flagWidth != 0 }

    /// Adds a tombstone to a key whose only version is a put. Returns false, and changes nothing, for other keys and if
    /// the versions do not fit. This is the part of `push` that is small enough to be inlined into a loop.
    @inline(__always)
    mutating func fold(under tombstone: KeyVersion) -> Bool {
        guard bits & (Self.annexFlag | Self.tombstoneFlag) == 0 else { return false }

        let put = unpacked
        let distance = tombstone.main &- put.main
        let age = put.main &- put.createRevision
        let fitsBits = distance >> 27 == 0 && age >> 23 == 0 && put.version >> 10 == 0
        guard fitsBits else { return false }

        // The put takes over `recordBytes`, so the size of the tombstone must follow from the key.
        let fitsRecordBytes = put.recordBytes >> 22 == 0 && put.sub >> 10 == 0
        guard fitsRecordBytes, tombstone.recordBytes == tombstoneBytes else { return false }

        let fields: Int64 = distance << 34 | age << 11 | put.version << 1 | (put.hasLease ? 1 : 0)
        bits = UInt(fields) << Self.flagWidth | Self.tombstoneFlag
        main = tombstone.main
        sub = tombstone.sub
        recordBytes = put.recordBytes << 10 | put.sub
        return true
    }

    /// The put of a folded entry.
    private var unfolded: KeyVersion {
        let fields = Int64(bits >> Self.flagWidth)
        let written = main - (fields >> 34)
        let age = (fields >> 11) & 0x7f_ffff
        return KeyVersion(
            main: written, sub: recordBytes & 0x3ff, createRevision: written - age, version: fields >> 1 & 0x3ff,
            hasLease: fields & 1 != 0, recordBytes: Int(recordBytes >> 10))
    }

    // MARK: Changing

    /// Sets the newest version. `annex` may be nil only if there is no history and the numbers fit.
    @inline(__always)
    private mutating func setLatest(_ version: KeyVersion, annex: UnsafeMutablePointer<Annex>?) {
        main = version.main
        sub = version.sub
        recordBytes = version.recordBytes

        bits = (version.hasLease ? Self.leaseFlag : 0) | (version.isTombstone ? Self.tombstoneFlag : 0)
        if let annex {
            bits |= UInt(bitPattern: annex) | Self.annexFlag
        } else {
            bits |= Self.packed(version).unsafelyUnwrapped
        }
    }

    /// Prefetches the annex, to avoid a cache miss when it is used.
    @inline(__always)
    func prefetchAnnex() {
        if let annex {
            martlet_prefetch(annex)
            martlet_prefetch(UnsafeRawPointer(annex + 1) - 1)
        }
    }

    /// Prefetches the memory that `push` writes to.
    @inline(__always)
    func prefetchForPush() {
        if let annex { martlet_prefetch(Self.versions(in: annex) + annex.pointee.count) }
    }

    /// Makes `version` the newest, and moves the previous one to the history.
    @inline(__always)
    mutating func push(_ version: KeyVersion, _ pool: inout IndexPool) {
        if version.isTombstone, fold(under: version) { return }

        // The versions that only the entry stores move to the annex first, oldest first.
        var block = annex
        if isFolded {
            block = Self.append(unfolded, to: nil, &pool)
        }
        if block == nil || isDeleted {
            block = Self.append(latest, to: block, &pool)
        }
        if !version.isTombstone {
            block = Self.append(version, to: block, &pool)
        }

        setLatest(version, annex: block)
    }

    /// Removes the `count` oldest versions, none of which is `latest`.
    mutating func dropOldest(_ count: Int, _ pool: inout IndexPool) {
        guard count > 0 else { return }
        let version = latest
        guard let annex else { return setLatest(version, annex: nil) }

        if count == historyCount, Self.packed(version) != nil {
            pool.deallocate(annex, Annex.byteCount(annex.pointee.count))
            setLatest(version, annex: nil)
        } else {
            setLatest(version, annex: Self.resize(annex, to: annex.pointee.count - count, dropping: count, &pool))
        }
    }

    /// Adds a version to an annex, or makes one. Returns the annex, which may have moved.
    private static func append(
        _ version: KeyVersion, to old: UnsafeMutablePointer<Annex>?, _ pool: inout IndexPool
    ) -> UnsafeMutablePointer<Annex> {
        guard let old else {
            return pool.allocate(Annex.byteCount(0)).initializeMemory(
                as: Annex.self, to: Annex(last: version, count: 0))
        }

        let new = resize(old, to: old.pointee.count + 1, dropping: 0, &pool)
        versions(in: new)[new.pointee.count - 1] = exchange(&new.pointee.last, with: version)
        return new
    }

    /// Removes the `dropped` oldest versions and sets the count. Returns the annex, which may have moved.
    @inline(__always)
    private static func resize(
        _ old: UnsafeMutablePointer<Annex>, to count: Int, dropping dropped: Int, _ pool: inout IndexPool
    ) -> UnsafeMutablePointer<Annex> {
        let oldBytes = Annex.byteCount(old.pointee.count)
        let newBytes = Annex.byteCount(count)
        let new = newBytes == oldBytes ? old : pool.allocate(newBytes).initializeMemory(as: Annex.self, to: old.pointee)

        if new != old || dropped > 0 {
            versions(in: new).update(from: versions(in: old) + dropped, count: old.pointee.count - dropped)
        }
        if new != old { pool.deallocate(old, oldBytes) }

        new.pointee.count = count
        return new
    }

    // MARK: Reading

    /// The number of versions in the history that are visible at `point`.
    func historyCount(at point: ReadPoint) -> Int {
        partitionPoint(historyCount) { point.sees(older($0).revision) }
    }

    /// The newest version that is visible at `point`. May be a tombstone.
    @inline(__always)
    func newest(at point: ReadPoint) -> KeyVersion? {
        _fastPath(point.sees(revision)) ? latest : newestOfHistory(at: point)
    }

    /// The version that a reader at `point` gets; nil if the key does not exist there.
    ///
    /// - Parameter needsNumbers: False if the caller ignores the numbers. That saves the cache miss of the annex.
    @inline(__always)
    func live(at point: ReadPoint, needsNumbers: Bool = true) -> KeyVersion? {
        if _fastPath(point.sees(revision)) {
            if isDeleted { return nil }
            return needsNumbers ? latest : latest(createRevision: main, version: 1)
        }

        guard let version = newestOfHistory(at: point), !version.isTombstone else { return nil }
        return version
    }

    /// The version that a reader at `revision` gets; nil if the key does not exist there.
    @inline(__always)
    func live(at revision: Int64) -> KeyVersion? { live(at: ReadPoint(revision)) }

    private func newestOfHistory(at point: ReadPoint) -> KeyVersion? {
        let count = historyCount(at: point)
        return count == 0 ? nil : older(count - 1)
    }
}
