import MartletBackups
import MartletHostPlans
package import MartletMVCC
import MartletPrimitives
import RemoteStore

/// Dates the data of a store. Martlet stores no times, and a copy changes those of the files. But Kubernetes writes the
/// time into its Leases every few seconds.
extension Store {
    /// A Lease that is further behind the store was no longer being renewed.
    private static let leaseLagRevisionsMax: Int64 = 1000

    /// The time of the last renewal of a Lease, in seconds since 1970; nil if no Lease tells the time of the data.
    package func lastRenewalSeconds() throws -> Int? {
        // A single server renews its Leases in the volatile store, so those in this store are leftovers.
        guard count(prefix: HostKey.volatileMark) == 0 else { return nil }

        var newestRevision = currentRevision - Self.leaseLagRevisionsMax
        var seconds: Int?
        try forEachKey(prefixes: [Bytes(utf8: "/registry/leases/")], at: currentRevision) { lease in
            guard lease.revision > newestRevision, let renewal = StoredLease.renewalSeconds(lease.value?.array ?? [])
            else { return }
            newestRevision = lease.revision
            seconds = renewal
        }
        return seconds
    }
}

/// A Lease as an API server has stored it. Source: Kubernetes' `coordination/v1.Lease` (fields: 2 spec { 4 renewTime
/// { 1 seconds } }), in the envelope that `ObjectHeader` describes.
enum StoredLease {
    /// The times that a set clock shows, and that fit into a backup's name: the years 2000 to 9999.
    private static let plausibleSeconds = UTCTime.setClockMin..<253_402_300_800

    static func renewalSeconds(_ bytes: [UInt8]) -> Int? {
        var seconds: Int?
        if ObjectHeader.isProtobuf(bytes) {
            let times = [2, 2, 4].reduce([bytes[4...]]) { StoredNode.fields($1, in: $0) }
            _ = ProtobufFields.forEach(in: times.first ?? []) { number, field in
                if number == 1, case .number(let value) = field { seconds = Int(exactly: value) }
                return true
            }
        } else if let text = (try? JSONValue(parsing: bytes))?["spec"]?["renewTime"]?.string {
            seconds = UTCTime.parse(text)
        }

        guard let seconds, plausibleSeconds.contains(seconds) else { return nil }
        return seconds
    }
}
