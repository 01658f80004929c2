import MartletMVCC
import MartletPrimitives
import MartletWire

/// Alarms, downgrades, and the attributes that members publish.
extension StateMachine {
    /// `etcdserverpb.AlarmRequest.AlarmAction`.
    package enum AlarmAction {
        package static let get: Int32 = 0
        package static let activate: Int32 = 1
        package static let deactivate: Int32 = 2
    }

    func alarm(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> Bytes {
        let request = try decoding { () throws(WireError) in try AlarmRequest(decoding: bytes) }

        var concerned: [Alarm] = []
        switch request.action {
        case AlarmAction.get:
            concerned = alarms.active.filter { request.alarm == 0 || $0.kind.apiType == request.alarm }
        case AlarmAction.activate:
            // Refuse alarms that a member proposed before its removal, because it cannot clear them any more.
            if let kind = AlarmKind(rawValue: request.alarm), !table.removed.contains(MemberID(request.memberID)) {
                let alarm = Alarm(member: MemberID(request.memberID), kind: kind)
                alarms.activate(alarm, in: store)
                concerned = [alarm]
                publish()
            }
        case AlarmAction.deactivate:
            if let kind = AlarmKind(rawValue: request.alarm) {
                let alarm = Alarm(member: MemberID(request.memberID), kind: kind)
                if alarms.deactivate(alarm, in: store) { concerned = [alarm] }
                publish()
            }
        default: throw .refused(.malformed)
        }

        return AlarmResponse(
            header: header(revision: store.currentRevision),
            alarms: concerned.map { AlarmMember(memberID: $0.member.rawValue, alarm: $0.kind.apiType) }
        ).encoded()
    }

    /// Enables or cancels a downgrade. Of two concurrent requests to enable one, the second is refused.
    func downgrade(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> Bytes {
        let request = try decoding { () throws(WireError) in try DowngradeInfo(decoding: bytes) }
        if request.enabled, store.meta(MetaKeys.downgrade) != nil { throw .refused(.downgradeInProgress) }

        store.setMeta(MetaKeys.downgrade, request.enabled ? Bytes(Array(request.targetVersion.utf8)) : nil)
        publish()
        return Bytes()
    }

    /// Stores the name, the client URLs and the key that a member publishes. A `LogRecord` arrives as such a request
    /// too.
    func memberAttributes(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> Bytes {
        if let record = LogRecord(request: bytes) {
            keep(record)
            return Bytes()
        }

        let changed = try decoding { () throws(WireError) -> ClusterMember? in
            var reader = ProtoReader(bytes)
            var changed: ClusterMember?
            while let tag = try reader.nextField() {
                switch tag {
                case .varint(1): changed = table[MemberID(try reader.uint64())]
                case .bytes(2):
                    let attributes = try reader.bytes()
                    if changed != nil {
                        try MemberCodec.decodeAttributes(attributes, into: &changed!)
                    }
                default: try reader.skip(tag)
                }
            }
            return changed
        }
        guard let changed else { return Bytes() }

        table.publish(changed.id, name: changed.name, clientURLs: changed.clientURLs, key: changed.key)
        store.setMeta(MetaKeys.member(changed.id), MemberCodec.encode(changed))
        publish()
        return Bytes()
    }
}
