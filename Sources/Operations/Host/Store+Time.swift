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

/// A Lease as an API server has stored it.
enum StoredLease {
    /// The times that a set clock shows, and that fit into a backup's name: the years 2000 to 9999.
    private static let plausibleSeconds = UTCTime.setClockMin..<253_402_300_800

    static func renewalSeconds(_ bytes: [UInt8]) -> Int? {
        let spec: JSONValue? = (try? DecodedObject(bytes))?.object.fields["spec"]
        guard let text = spec?["renewTime"]?.string, let seconds = UTCTime.parse(text) else { return nil }
        return plausibleSeconds.contains(seconds) ? seconds : nil
    }
}
