import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives
import MartletSnapshots

/// Finds the entries and histories that the names of snapshots lack up to version 0.3. The result is good enough to
/// choose a backup, but no proof for a removal: most files get the history of their neighbour.
struct EarlierSnapshots {
    let location: any BackupLocation
    let identities: [AgeIdentity]

    /// A file that cannot be read keeps its name. It is reported when it is needed.
    func completing(_ names: [BackupName]) -> [BackupName] {
        var result = names.filter { $0.history != nil }
        let hasNamedHistory = !result.isEmpty
        // The snapshots of one writer, as long as their entries go on.
        var runs: [[BackupName]] = []
        for var name in names.filter({ $0.history == nil }).sorted(by: { $0.text < $1.text }) {
            let source = location.chunks(of: name.text, bytes: 128 << 10)
            guard let head = try? AgeReader(identities: identities, source: source).next(),
                let header = try? SnapshotHeader(head)
            else {
                result.append(name)
                continue
            }
            name.end = header.moment(at: name.end.seconds)
            name.history = header.clusterID
            if let last = runs.last?.last, last.member == name.member, last.history == name.history,
                last.precedes(name.end.entry), last.end.revision <= name.end.revision
            {
                runs[runs.count - 1].append(name)
            } else {
                runs.append([name])
            }
        }
        // The founding is at the end of a file, so it is read only if there is something to tell apart.
        guard runs.count > 1 || hasNamedHistory else { return result + runs.joined() }
        for run in runs {
            let found = run.reversed().lazy.compactMap {
                try? SnapshotIdentity(of: $0.text, at: location, identities: identities).history
            }
            let history = found.first { _ in true }
            for var name in run {
                name.history = history ?? name.history
                result.append(name)
            }
        }
        return result
    }
}
