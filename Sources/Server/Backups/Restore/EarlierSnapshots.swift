import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives
import MartletSnapshots

/// Finds the entries and histories that the names of snapshots lack up to version 0.3. The result is good enough to
/// choose a backup, but no proof for a removal: most files get the history of their neighbour.
struct EarlierSnapshots {
    let location: any BackupLocation
    let identities: [AgeIdentity]

    /// Adds the entry and the history to the names that lack them. The name of an unreadable file stays as it is, and
    /// the error is reported when the file is needed.
    func completedNames(_ names: [BackupName]) -> [BackupName] {
        var result = names.filter { $0.history != nil }
        let hasNamedHistory = !result.isEmpty

        // A run consists of consecutive snapshots of one writer whose entries do not go backwards.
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

        // The bootstrap ID is at the end of a file, so it is read only if there are histories to tell apart.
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
