import MartletClient
import MartletTransport

extension UndeleteTarget {
    /// Warns of the volumes that are about to be erased. Callers do this first, because a search takes time. Returns
    /// the precaution that must precede any advice to wait for a deletion.
    func warnOfVolumes() async throws -> String {
        let danger = try await volumeDanger()
        let warning = danger.warning(live: try await read(danger.relatedKeys))
        if let warning { progress.warn(warning) }
        return danger.precaution(hasWarned: warning != nil)
    }

    func volumeDanger() async throws -> VolumeDanger {
        var danger = VolumeDanger(in: registry)
        do {
            try await forEachKey(withPrefix: registry.volumeKey(""), at: 0) { record in
                danger.add(StoredObject(record, in: registry))
                return true
            }
        } catch let error as ClientError where error.code == .permissionDenied {
            // The user's role covers only some objects, so the command continues without the warning.
        }
        return danger
    }
}
