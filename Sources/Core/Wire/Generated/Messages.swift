// Written by scripts/codecs from Sources/Libraries/EtcdAPI/Protos. Do not edit.

package import MartletPrimitives

/// `etcdserverpb.LeaseGrantRequest`.
package struct LeaseGrantRequest: WireEncodable, Equatable, Sendable {
    package var timeToLiveSeconds: Int64
    package var id: Int64

    package init(timeToLiveSeconds: Int64 = 0, id: Int64 = 0) {
        self.timeToLiveSeconds = timeToLiveSeconds
        self.id = id
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): timeToLiveSeconds = try reader.int64()
            case .varint(2): id = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, timeToLiveSeconds)
        size += ProtoSize.int64(2, id)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, timeToLiveSeconds)
        writer.int64(2, id)
    }
}

/// `etcdserverpb.LeaseGrantResponse`.
package struct LeaseGrantResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var id: Int64
    package var timeToLiveSeconds: Int64
    package var error: String

    package init(
        header: ResponseHeader = ResponseHeader(), id: Int64 = 0, timeToLiveSeconds: Int64 = 0, error: String = ""
    ) {
        self.header = header
        self.id = id
        self.timeToLiveSeconds = timeToLiveSeconds
        self.error = error
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): id = try reader.int64()
            case .varint(3): timeToLiveSeconds = try reader.int64()
            case .bytes(4): error = try reader.string()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.int64(2, id)
        size += ProtoSize.int64(3, timeToLiveSeconds)
        size += ProtoSize.string(4, error)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.int64(2, id)
        writer.int64(3, timeToLiveSeconds)
        writer.string(4, error)
    }
}

/// `etcdserverpb.LeaseRevokeRequest`.
package struct LeaseRevokeRequest: WireEncodable, Equatable, Sendable {
    package var id: Int64

    package init(id: Int64 = 0) {
        self.id = id
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, id)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, id)
    }
}

/// `etcdserverpb.LeaseRevokeResponse`.
package struct LeaseRevokeResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader

    package init(header: ResponseHeader = ResponseHeader()) {
        self.header = header
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
    }
}

/// `etcdserverpb.LeaseKeepAliveRequest`.
package struct LeaseKeepAliveRequest: WireEncodable, Equatable, Sendable {
    package var id: Int64

    package init(id: Int64 = 0) {
        self.id = id
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, id)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, id)
    }
}

/// `etcdserverpb.LeaseKeepAliveResponse`.
package struct LeaseKeepAliveResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var id: Int64
    package var timeToLiveSeconds: Int64

    package init(header: ResponseHeader = ResponseHeader(), id: Int64 = 0, timeToLiveSeconds: Int64 = 0) {
        self.header = header
        self.id = id
        self.timeToLiveSeconds = timeToLiveSeconds
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): id = try reader.int64()
            case .varint(3): timeToLiveSeconds = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.int64(2, id)
        size += ProtoSize.int64(3, timeToLiveSeconds)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.int64(2, id)
        writer.int64(3, timeToLiveSeconds)
    }
}

/// `etcdserverpb.LeaseTimeToLiveRequest`.
package struct LeaseTimeToLiveRequest: WireEncodable, Equatable, Sendable {
    package var id: Int64
    package var keys: Bool

    package init(id: Int64 = 0, keys: Bool = false) {
        self.id = id
        self.keys = keys
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.int64()
            case .varint(2): keys = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, id)
        size += ProtoSize.bool(2, keys)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, id)
        writer.bool(2, keys)
    }
}

/// `etcdserverpb.LeaseTimeToLiveResponse`.
package struct LeaseTimeToLiveResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var id: Int64
    package var timeToLiveSeconds: Int64
    package var grantedSeconds: Int64
    package var keys: [Bytes]

    package init(
        header: ResponseHeader = ResponseHeader(), id: Int64 = 0, timeToLiveSeconds: Int64 = 0,
        grantedSeconds: Int64 = 0, keys: [Bytes] = []
    ) {
        self.header = header
        self.id = id
        self.timeToLiveSeconds = timeToLiveSeconds
        self.grantedSeconds = grantedSeconds
        self.keys = keys
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): id = try reader.int64()
            case .varint(3): timeToLiveSeconds = try reader.int64()
            case .varint(4): grantedSeconds = try reader.int64()
            case .bytes(5): keys.append(Bytes(copying: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.int64(2, id)
        size += ProtoSize.int64(3, timeToLiveSeconds)
        size += ProtoSize.int64(4, grantedSeconds)
        size += keys.reduce(0) { $0 + ProtoSize.message(5, count: $1.count) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.int64(2, id)
        writer.int64(3, timeToLiveSeconds)
        writer.int64(4, grantedSeconds)
        for one in keys { writer.message(5, one) }
    }
}

/// `etcdserverpb.LeaseStatus`.
package struct LeaseStatus: WireEncodable, Equatable, Sendable {
    package var id: Int64

    package init(id: Int64 = 0) {
        self.id = id
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, id)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, id)
    }
}

/// `etcdserverpb.LeaseLeasesResponse`.
package struct LeaseLeasesResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var leases: [LeaseStatus]

    package init(header: ResponseHeader = ResponseHeader(), leases: [LeaseStatus] = []) {
        self.header = header
        self.leases = leases
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): leases.append(try LeaseStatus(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += leases.reduce(0) { $0 + ProtoSize.message(2, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in leases { writer.message(2, one) }
    }
}

/// `etcdserverpb.LeaseCheckpoint`.
package struct LeaseCheckpoint: WireEncodable, Equatable, Sendable {
    package var id: Int64
    package var remainingSeconds: Int64

    package init(id: Int64 = 0, remainingSeconds: Int64 = 0) {
        self.id = id
        self.remainingSeconds = remainingSeconds
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.int64()
            case .varint(2): remainingSeconds = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, id)
        size += ProtoSize.int64(2, remainingSeconds)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, id)
        writer.int64(2, remainingSeconds)
    }
}

/// `etcdserverpb.LeaseCheckpointRequest`.
package struct LeaseCheckpointRequest: WireEncodable, Equatable, Sendable {
    package var checkpoints: [LeaseCheckpoint]

    package init(checkpoints: [LeaseCheckpoint] = []) {
        self.checkpoints = checkpoints
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): checkpoints.append(try LeaseCheckpoint(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += checkpoints.reduce(0) { $0 + ProtoSize.message(1, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        for one in checkpoints { writer.message(1, one) }
    }
}

/// `etcdserverpb.CompactionRequest`.
package struct CompactionRequest: WireEncodable, Equatable, Sendable {
    package var revision: Int64
    package var physical: Bool

    package init(revision: Int64 = 0, physical: Bool = false) {
        self.revision = revision
        self.physical = physical
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): revision = try reader.int64()
            case .varint(2): physical = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, revision)
        size += ProtoSize.bool(2, physical)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, revision)
        writer.bool(2, physical)
    }
}

/// `etcdserverpb.CompactionResponse`.
package struct CompactionResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader

    package init(header: ResponseHeader = ResponseHeader()) {
        self.header = header
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
    }
}

/// `etcdserverpb.AlarmRequest`.
package struct AlarmRequest: WireEncodable, Equatable, Sendable {
    package var action: Int32
    package var memberID: UInt64
    package var alarm: Int32

    package init(action: Int32 = 0, memberID: UInt64 = 0, alarm: Int32 = 0) {
        self.action = action
        self.memberID = memberID
        self.alarm = alarm
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): action = try reader.int32()
            case .varint(2): memberID = try reader.uint64()
            case .varint(3): alarm = try reader.int32()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int32(1, action)
        size += ProtoSize.uint64(2, memberID)
        size += ProtoSize.int32(3, alarm)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int32(1, action)
        writer.uint64(2, memberID)
        writer.int32(3, alarm)
    }
}

/// `etcdserverpb.AlarmMember`.
package struct AlarmMember: WireEncodable, Equatable, Sendable {
    package var memberID: UInt64
    package var alarm: Int32

    package init(memberID: UInt64 = 0, alarm: Int32 = 0) {
        self.memberID = memberID
        self.alarm = alarm
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): memberID = try reader.uint64()
            case .varint(2): alarm = try reader.int32()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.uint64(1, memberID)
        size += ProtoSize.int32(2, alarm)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.uint64(1, memberID)
        writer.int32(2, alarm)
    }
}

/// `etcdserverpb.AlarmResponse`.
package struct AlarmResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var alarms: [AlarmMember]

    package init(header: ResponseHeader = ResponseHeader(), alarms: [AlarmMember] = []) {
        self.header = header
        self.alarms = alarms
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): alarms.append(try AlarmMember(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += alarms.reduce(0) { $0 + ProtoSize.message(2, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in alarms { writer.message(2, one) }
    }
}

/// `etcdserverpb.HashResponse`.
package struct HashResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var hash: UInt32

    package init(header: ResponseHeader = ResponseHeader(), hash: UInt32 = 0) {
        self.header = header
        self.hash = hash
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): hash = try reader.uint32()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.uint64(2, UInt64(hash))
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.uint64(2, UInt64(hash))
    }
}

/// `etcdserverpb.HashKVRequest`.
package struct HashKVRequest: WireEncodable, Equatable, Sendable {
    package var revision: Int64

    package init(revision: Int64 = 0) {
        self.revision = revision
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): revision = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int64(1, revision)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int64(1, revision)
    }
}

/// `etcdserverpb.HashKVResponse`.
package struct HashKVResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var hash: UInt32
    package var compactRevision: Int64
    package var hashRevision: Int64

    package init(
        header: ResponseHeader = ResponseHeader(), hash: UInt32 = 0, compactRevision: Int64 = 0, hashRevision: Int64 = 0
    ) {
        self.header = header
        self.hash = hash
        self.compactRevision = compactRevision
        self.hashRevision = hashRevision
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): hash = try reader.uint32()
            case .varint(3): compactRevision = try reader.int64()
            case .varint(4): hashRevision = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.uint64(2, UInt64(hash))
        size += ProtoSize.int64(3, compactRevision)
        size += ProtoSize.int64(4, hashRevision)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.uint64(2, UInt64(hash))
        writer.int64(3, compactRevision)
        writer.int64(4, hashRevision)
    }
}

/// `etcdserverpb.DowngradeRequest`.
package struct DowngradeRequest: WireEncodable, Equatable, Sendable {
    package var action: Int32
    package var version: String

    package init(action: Int32 = 0, version: String = "") {
        self.action = action
        self.version = version
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): action = try reader.int32()
            case .bytes(2): version = try reader.string()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int32(1, action)
        size += ProtoSize.string(2, version)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int32(1, action)
        writer.string(2, version)
    }
}

/// `etcdserverpb.DowngradeResponse`.
package struct DowngradeResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var version: String

    package init(header: ResponseHeader = ResponseHeader(), version: String = "") {
        self.header = header
        self.version = version
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): version = try reader.string()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.string(2, version)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.string(2, version)
    }
}

/// `etcdserverpb.DowngradeInfo`, and `membershippb.DowngradeInfoSetRequest`.
package struct DowngradeInfo: WireEncodable, Equatable, Sendable {
    package var enabled: Bool
    package var targetVersion: String

    package init(enabled: Bool = false, targetVersion: String = "") {
        self.enabled = enabled
        self.targetVersion = targetVersion
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): enabled = try reader.bool()
            case .bytes(2): targetVersion = try reader.string()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bool(1, enabled)
        size += ProtoSize.string(2, targetVersion)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bool(1, enabled)
        writer.string(2, targetVersion)
    }
}

/// `etcdserverpb.StatusResponse`.
package struct StatusResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var version: String
    package var databaseSize: Int64
    package var leader: UInt64
    package var raftIndex: UInt64
    package var raftTerm: UInt64
    package var raftAppliedIndex: UInt64
    package var errors: [String]
    package var databaseSizeInUse: Int64
    package var isLearner: Bool
    package var storageVersion: String
    package var databaseSizeQuota: Int64
    package var downgradeInfo: DowngradeInfo?

    package init(
        header: ResponseHeader = ResponseHeader(), version: String = "", databaseSize: Int64 = 0, leader: UInt64 = 0,
        raftIndex: UInt64 = 0, raftTerm: UInt64 = 0, raftAppliedIndex: UInt64 = 0, errors: [String] = [],
        databaseSizeInUse: Int64 = 0, isLearner: Bool = false, storageVersion: String = "",
        databaseSizeQuota: Int64 = 0, downgradeInfo: DowngradeInfo? = nil
    ) {
        self.header = header
        self.version = version
        self.databaseSize = databaseSize
        self.leader = leader
        self.raftIndex = raftIndex
        self.raftTerm = raftTerm
        self.raftAppliedIndex = raftAppliedIndex
        self.errors = errors
        self.databaseSizeInUse = databaseSizeInUse
        self.isLearner = isLearner
        self.storageVersion = storageVersion
        self.databaseSizeQuota = databaseSizeQuota
        self.downgradeInfo = downgradeInfo
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): version = try reader.string()
            case .varint(3): databaseSize = try reader.int64()
            case .varint(4): leader = try reader.uint64()
            case .varint(5): raftIndex = try reader.uint64()
            case .varint(6): raftTerm = try reader.uint64()
            case .varint(7): raftAppliedIndex = try reader.uint64()
            case .bytes(8): errors.append(try reader.string())
            case .varint(9): databaseSizeInUse = try reader.int64()
            case .varint(10): isLearner = try reader.bool()
            case .bytes(11): storageVersion = try reader.string()
            case .varint(12): databaseSizeQuota = try reader.int64()
            case .bytes(13): downgradeInfo = try DowngradeInfo(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.string(2, version)
        size += ProtoSize.int64(3, databaseSize)
        size += ProtoSize.uint64(4, leader)
        size += ProtoSize.uint64(5, raftIndex)
        size += ProtoSize.uint64(6, raftTerm)
        size += ProtoSize.uint64(7, raftAppliedIndex)
        size += errors.reduce(0) { $0 + ProtoSize.message(8, count: $1.utf8.count) }
        size += ProtoSize.int64(9, databaseSizeInUse)
        size += ProtoSize.bool(10, isLearner)
        size += ProtoSize.string(11, storageVersion)
        size += ProtoSize.int64(12, databaseSizeQuota)
        size += downgradeInfo.map { ProtoSize.message(13, $0) } ?? 0
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.string(2, version)
        writer.int64(3, databaseSize)
        writer.uint64(4, leader)
        writer.uint64(5, raftIndex)
        writer.uint64(6, raftTerm)
        writer.uint64(7, raftAppliedIndex)
        for one in errors { writer.stringAlways(8, one) }
        writer.int64(9, databaseSizeInUse)
        writer.bool(10, isLearner)
        writer.string(11, storageVersion)
        writer.int64(12, databaseSizeQuota)
        if let downgradeInfo { writer.message(13, downgradeInfo) }
    }
}

/// `etcdserverpb.SnapshotResponse`.
package struct SnapshotResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader?
    package var remainingBytes: UInt64
    package var blob: Bytes
    package var version: String

    package init(header: ResponseHeader? = nil, remainingBytes: UInt64 = 0, blob: Bytes = Bytes(), version: String = "")
    {
        self.header = header
        self.remainingBytes = remainingBytes
        self.blob = blob
        self.version = version
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): remainingBytes = try reader.uint64()
            case .bytes(3): blob = Bytes(copying: try reader.bytes())
            case .bytes(4): version = try reader.string()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += header.map { ProtoSize.message(1, $0) } ?? 0
        size += ProtoSize.uint64(2, remainingBytes)
        size += ProtoSize.bytes(3, count: blob.count)
        size += ProtoSize.string(4, version)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        if let header { writer.message(1, header) }
        writer.uint64(2, remainingBytes)
        writer.bytes(3, blob)
        writer.string(4, version)
    }
}

/// `etcdserverpb.Member`.
package struct Member: WireEncodable, Equatable, Sendable {
    package var id: UInt64
    package var name: String
    package var peerURLs: [String]
    package var clientURLs: [String]
    package var isLearner: Bool

    package init(
        id: UInt64 = 0, name: String = "", peerURLs: [String] = [], clientURLs: [String] = [], isLearner: Bool = false
    ) {
        self.id = id
        self.name = name
        self.peerURLs = peerURLs
        self.clientURLs = clientURLs
        self.isLearner = isLearner
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.uint64()
            case .bytes(2): name = try reader.string()
            case .bytes(3): peerURLs.append(try reader.string())
            case .bytes(4): clientURLs.append(try reader.string())
            case .varint(5): isLearner = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.uint64(1, id)
        size += ProtoSize.string(2, name)
        size += peerURLs.reduce(0) { $0 + ProtoSize.message(3, count: $1.utf8.count) }
        size += clientURLs.reduce(0) { $0 + ProtoSize.message(4, count: $1.utf8.count) }
        size += ProtoSize.bool(5, isLearner)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.uint64(1, id)
        writer.string(2, name)
        for one in peerURLs { writer.stringAlways(3, one) }
        for one in clientURLs { writer.stringAlways(4, one) }
        writer.bool(5, isLearner)
    }
}

/// `etcdserverpb.MemberAddRequest`.
package struct MemberAddRequest: WireEncodable, Equatable, Sendable {
    package var peerURLs: [String]
    package var isLearner: Bool

    package init(peerURLs: [String] = [], isLearner: Bool = false) {
        self.peerURLs = peerURLs
        self.isLearner = isLearner
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): peerURLs.append(try reader.string())
            case .varint(2): isLearner = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += peerURLs.reduce(0) { $0 + ProtoSize.message(1, count: $1.utf8.count) }
        size += ProtoSize.bool(2, isLearner)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        for one in peerURLs { writer.stringAlways(1, one) }
        writer.bool(2, isLearner)
    }
}

/// `etcdserverpb.MemberUpdateRequest`, and the requests that only name a member.
package struct MemberUpdateRequest: WireEncodable, Equatable, Sendable {
    package var id: UInt64
    package var peerURLs: [String]

    package init(id: UInt64 = 0, peerURLs: [String] = []) {
        self.id = id
        self.peerURLs = peerURLs
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.uint64()
            case .bytes(2): peerURLs.append(try reader.string())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.uint64(1, id)
        size += peerURLs.reduce(0) { $0 + ProtoSize.message(2, count: $1.utf8.count) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.uint64(1, id)
        for one in peerURLs { writer.stringAlways(2, one) }
    }
}

/// `etcdserverpb.MemberListRequest`.
package struct MemberListRequest: WireEncodable, Equatable, Sendable {
    package var linearizable: Bool

    package init(linearizable: Bool = false) {
        self.linearizable = linearizable
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): linearizable = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bool(1, linearizable)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bool(1, linearizable)
    }
}

/// `etcdserverpb.MemberListResponse`.
package struct MemberListResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var members: [Member]

    package init(header: ResponseHeader = ResponseHeader(), members: [Member] = []) {
        self.header = header
        self.members = members
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): members.append(try Member(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += members.reduce(0) { $0 + ProtoSize.message(2, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in members { writer.message(2, one) }
    }
}

/// `etcdserverpb.AuthUserAddRequest`.
package struct AuthUserAddRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var password: Bytes
    package var options: AuthUserOptions
    package var hashedPassword: Bytes

    package init(
        name: Bytes = Bytes(), password: Bytes = Bytes(), options: AuthUserOptions = AuthUserOptions(),
        hashedPassword: Bytes = Bytes()
    ) {
        self.name = name
        self.password = password
        self.options = options
        self.hashedPassword = hashedPassword
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(utf8: try reader.string())
            case .bytes(2): password = Bytes(utf8: try reader.string())
            case .bytes(3): options = try AuthUserOptions(decoding: try reader.bytes())
            case .bytes(4): hashedPassword = Bytes(utf8: try reader.string())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.bytes(2, count: password.count)
        size += ProtoSize.message(3, options)
        size += ProtoSize.bytes(4, count: hashedPassword.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        writer.message(3, options)
        writer.bytes(4, hashedPassword)
    }
}

/// `etcdserverpb.AuthUserChangePasswordRequest`.
package struct AuthUserChangePasswordRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var password: Bytes
    package var hashedPassword: Bytes

    package init(name: Bytes = Bytes(), password: Bytes = Bytes(), hashedPassword: Bytes = Bytes()) {
        self.name = name
        self.password = password
        self.hashedPassword = hashedPassword
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(utf8: try reader.string())
            case .bytes(2): password = Bytes(utf8: try reader.string())
            case .bytes(3): hashedPassword = Bytes(utf8: try reader.string())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.bytes(2, count: password.count)
        size += ProtoSize.bytes(3, count: hashedPassword.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        writer.bytes(3, hashedPassword)
    }
}

/// `etcdserverpb.AuthUserGrantRoleRequest`, and every other request of `Auth` that has only one or two names.
package struct AuthNamesRequest: WireEncodable, Equatable, Sendable {
    package var first: Bytes
    package var second: Bytes

    package init(first: Bytes = Bytes(), second: Bytes = Bytes()) {
        self.first = first
        self.second = second
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): first = Bytes(utf8: try reader.string())
            case .bytes(2): second = Bytes(utf8: try reader.string())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: first.count)
        size += ProtoSize.bytes(2, count: second.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, first)
        writer.bytes(2, second)
    }
}

/// `etcdserverpb.AuthRoleGrantPermissionRequest`.
package struct AuthGrantPermissionRequest: WireEncodable, Equatable, Sendable {
    package var role: Bytes
    package var permission: AuthPermission?

    package init(role: Bytes = Bytes(), permission: AuthPermission? = nil) {
        self.role = role
        self.permission = permission
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): role = Bytes(utf8: try reader.string())
            case .bytes(2): permission = try AuthPermission(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: role.count)
        size += permission.map { ProtoSize.message(2, $0) } ?? 0
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, role)
        if let permission { writer.message(2, permission) }
    }
}

/// `etcdserverpb.AuthRoleRevokePermissionRequest`.
package struct AuthRevokePermissionRequest: WireEncodable, Equatable, Sendable {
    package var role: Bytes
    package var key: Bytes
    package var rangeEnd: Bytes

    package init(role: Bytes = Bytes(), key: Bytes = Bytes(), rangeEnd: Bytes = Bytes()) {
        self.role = role
        self.key = key
        self.rangeEnd = rangeEnd
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): role = Bytes(utf8: try reader.string())
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .bytes(3): rangeEnd = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: role.count)
        size += ProtoSize.bytes(2, count: key.count)
        size += ProtoSize.bytes(3, count: rangeEnd.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, role)
        writer.bytes(2, key)
        writer.bytes(3, rangeEnd)
    }
}

/// `etcdserverpb.InternalAuthenticateRequest`, and a client's `AuthenticateRequest`.
package struct AuthenticateRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var password: Bytes
    package var simpleToken: Bytes

    package init(name: Bytes = Bytes(), password: Bytes = Bytes(), simpleToken: Bytes = Bytes()) {
        self.name = name
        self.password = password
        self.simpleToken = simpleToken
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(utf8: try reader.string())
            case .bytes(2): password = Bytes(utf8: try reader.string())
            case .bytes(3): simpleToken = Bytes(utf8: try reader.string())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.bytes(2, count: password.count)
        size += ProtoSize.bytes(3, count: simpleToken.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        writer.bytes(3, simpleToken)
    }
}

/// `etcdserverpb.AuthenticateResponse`.
package struct AuthenticateResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var token: Bytes

    package init(header: ResponseHeader = ResponseHeader(), token: Bytes = Bytes()) {
        self.header = header
        self.token = token
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): token = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.bytes(2, count: token.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bytes(2, token)
    }
}

/// `etcdserverpb.AuthStatusResponse`.
package struct AuthStatusResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var isEnabled: Bool
    package var authRevision: UInt64

    package init(header: ResponseHeader = ResponseHeader(), isEnabled: Bool = false, authRevision: UInt64 = 0) {
        self.header = header
        self.isEnabled = isEnabled
        self.authRevision = authRevision
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): isEnabled = try reader.bool()
            case .varint(3): authRevision = try reader.uint64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.bool(2, isEnabled)
        size += ProtoSize.uint64(3, authRevision)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bool(2, isEnabled)
        writer.uint64(3, authRevision)
    }
}

/// `etcdserverpb.AuthUserGetResponse`.
package struct AuthUserGetResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var roles: [Bytes]

    package init(header: ResponseHeader = ResponseHeader(), roles: [Bytes] = []) {
        self.header = header
        self.roles = roles
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): roles.append(Bytes(copying: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += roles.reduce(0) { $0 + ProtoSize.message(2, count: $1.count) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in roles { writer.message(2, one) }
    }
}

/// `etcdserverpb.AuthUserListResponse`.
package struct AuthUserListResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var users: [Bytes]

    package init(header: ResponseHeader = ResponseHeader(), users: [Bytes] = []) {
        self.header = header
        self.users = users
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): users.append(Bytes(copying: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += users.reduce(0) { $0 + ProtoSize.message(2, count: $1.count) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in users { writer.message(2, one) }
    }
}

/// `etcdserverpb.AuthRoleGetResponse`.
package struct AuthRoleGetResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var permissions: [AuthPermission]

    package init(header: ResponseHeader = ResponseHeader(), permissions: [AuthPermission] = []) {
        self.header = header
        self.permissions = permissions
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): permissions.append(try AuthPermission(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += permissions.reduce(0) { $0 + ProtoSize.message(2, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in permissions { writer.message(2, one) }
    }
}

/// `etcdserverpb.AuthRoleListResponse`.
package struct AuthRoleListResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var roles: [Bytes]

    package init(header: ResponseHeader = ResponseHeader(), roles: [Bytes] = []) {
        self.header = header
        self.roles = roles
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): roles.append(Bytes(copying: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += roles.reduce(0) { $0 + ProtoSize.message(2, count: $1.count) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for one in roles { writer.message(2, one) }
    }
}

/// `authpb.User`.
package struct AuthUser: WireEncodable, Hashable, Sendable {
    package var name: Bytes
    package var password: Bytes
    package var roles: [Bytes]
    package var options: AuthUserOptions

    package init(
        name: Bytes = Bytes(), password: Bytes = Bytes(), roles: [Bytes] = [],
        options: AuthUserOptions = AuthUserOptions()
    ) {
        self.name = name
        self.password = password
        self.roles = roles
        self.options = options
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): password = Bytes(copying: try reader.bytes())
            case .bytes(3): roles.append(Bytes(copying: try reader.bytes()))
            case .bytes(4): options = try AuthUserOptions(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.bytes(2, count: password.count)
        size += roles.reduce(0) { $0 + ProtoSize.message(3, count: $1.count) }
        size += ProtoSize.message(4, options)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        for one in roles { writer.message(3, one) }
        writer.message(4, options)
    }
}

/// `authpb.UserAddOptions`.
package struct AuthUserOptions: WireEncodable, Hashable, Sendable {
    package var hasNoPassword: Bool

    package init(hasNoPassword: Bool = false) {
        self.hasNoPassword = hasNoPassword
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): hasNoPassword = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bool(1, hasNoPassword)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bool(1, hasNoPassword)
    }
}

/// `authpb.Role`.
package struct AuthRole: WireEncodable, Hashable, Sendable {
    package var name: Bytes
    package var permissions: [AuthPermission]

    package init(name: Bytes = Bytes(), permissions: [AuthPermission] = []) {
        self.name = name
        self.permissions = permissions
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): permissions.append(try AuthPermission(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += permissions.reduce(0) { $0 + ProtoSize.message(2, $1) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        for one in permissions { writer.message(2, one) }
    }
}

/// `authpb.Permission`.
package struct AuthPermission: WireEncodable, Hashable, Sendable {
    package var type: Int32
    package var key: Bytes
    package var rangeEnd: Bytes

    package init(type: Int32 = 0, key: Bytes = Bytes(), rangeEnd: Bytes = Bytes()) {
        self.type = type
        self.key = key
        self.rangeEnd = rangeEnd
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): type = try reader.int32()
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .bytes(3): rangeEnd = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.int32(1, type)
        size += ProtoSize.bytes(2, count: key.count)
        size += ProtoSize.bytes(3, count: rangeEnd.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int32(1, type)
        writer.bytes(2, key)
        writer.bytes(3, rangeEnd)
    }
}

/// `v3lockpb.LockRequest`.
package struct LockRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var lease: Int64

    package init(name: Bytes = Bytes(), lease: Int64 = 0) {
        self.name = name
        self.lease = lease
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .varint(2): lease = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.int64(2, lease)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.int64(2, lease)
    }
}

/// `v3lockpb.LockResponse`.
package struct LockResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var key: Bytes

    package init(header: ResponseHeader = ResponseHeader(), key: Bytes = Bytes()) {
        self.header = header
        self.key = key
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.bytes(2, count: key.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bytes(2, key)
    }
}

/// `v3lockpb.UnlockRequest`.
package struct UnlockRequest: WireEncodable, Equatable, Sendable {
    package var key: Bytes

    package init(key: Bytes = Bytes()) {
        self.key = key
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): key = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: key.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, key)
    }
}

/// `v3lockpb.UnlockResponse`, and every other answer that has only a header.
package struct HeaderResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader

    package init(header: ResponseHeader = ResponseHeader()) {
        self.header = header
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
    }
}

/// `v3electionpb.CampaignRequest`, and `LeaderRequest`.
package struct CampaignRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var lease: Int64
    package var value: Bytes

    package init(name: Bytes = Bytes(), lease: Int64 = 0, value: Bytes = Bytes()) {
        self.name = name
        self.lease = lease
        self.value = value
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .varint(2): lease = try reader.int64()
            case .bytes(3): value = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.int64(2, lease)
        size += ProtoSize.bytes(3, count: value.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.int64(2, lease)
        writer.bytes(3, value)
    }
}

/// `v3electionpb.CampaignResponse`.
package struct CampaignResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var leader: LeaderKey

    package init(header: ResponseHeader = ResponseHeader(), leader: LeaderKey = LeaderKey()) {
        self.header = header
        self.leader = leader
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): leader = try LeaderKey(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.message(1, header)
        size += ProtoSize.message(2, leader)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.message(2, leader)
    }
}

/// `v3electionpb.LeaderKey`.
package struct LeaderKey: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var key: Bytes
    package var revision: Int64
    package var lease: Int64

    package init(name: Bytes = Bytes(), key: Bytes = Bytes(), revision: Int64 = 0, lease: Int64 = 0) {
        self.name = name
        self.key = key
        self.revision = revision
        self.lease = lease
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .varint(3): revision = try reader.int64()
            case .varint(4): lease = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += ProtoSize.bytes(1, count: name.count)
        size += ProtoSize.bytes(2, count: key.count)
        size += ProtoSize.int64(3, revision)
        size += ProtoSize.int64(4, lease)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, key)
        writer.int64(3, revision)
        writer.int64(4, lease)
    }
}

/// `v3electionpb.ProclaimRequest`, and `ResignRequest`.
package struct ProclaimRequest: WireEncodable, Equatable, Sendable {
    package var leader: LeaderKey?
    package var value: Bytes

    package init(leader: LeaderKey? = nil, value: Bytes = Bytes()) {
        self.leader = leader
        self.value = value
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): leader = try LeaderKey(decoding: try reader.bytes())
            case .bytes(2): value = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = 0
        size += leader.map { ProtoSize.message(1, $0) } ?? 0
        size += ProtoSize.bytes(2, count: value.count)
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        if let leader { writer.message(1, leader) }
        writer.bytes(2, value)
    }
}
