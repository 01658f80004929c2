import MartletPrimitives

/// The rules for a client that loops or leaks objects.
extension Examination {
    mutating func checkWorkload() {
        // All members apply the same writes, but one that has restarted needs an hour to judge them again.
        let reports = cluster.members.compactMap(\.report)

        if let wear = reports.compactMap(\.wear).first {
            add(
                .warning, .heavyWrites,
                "For over an hour, one workload has written about \(Wording.bytes(wear.bytesPerDay)) a day to "
                    + "each member's disk.\(wear.cause)",
                why: "That wears out flash storage, and fills the backup location.",
                remedy: "Fix or stop the client, which is probably a controller in a loop. This shows the writes by "
                    + "resource:",
                command: "martletctl du")
        }

        if let problem = reports.compactMap({ $0.growthProblem(of: "The store") }).first {
            add(
                .warning, .storeGrows, problem, why: "Writes that grow the store fail when the quota is reached.",
                remedy: "Fix or stop the client, and delete what it has left. If you need the data, raise "
                    + "--quota-backend-bytes. This shows what uses the space:",
                command: "martletctl du")
        }
    }
}

extension MemberReport {
    /// The finding about the growth of a volatile store, whose report this is.
    package var volatileGrowthFinding: Finding? {
        growthProblem(of: "The volatile store of the Leases").map { problem in
            Finding(
                .warning, .volatileStoreGrows, problem,
                why: "When it is full, no Lease can be created, so new nodes and controllers cannot work.",
                remedy: "Fix or stop the client, and delete the Leases that it has left. This lists them:",
                command: "k3s kubectl get leases --all-namespaces")
        }
    }

    fileprivate func growthProblem(of subject: String) -> String? {
        guard let growth, growth.bytesPerDay > 0 else { return nil }

        let daysLeft = (Double(store.quotaBytes) - Double(store.dataBytes)) / Double(growth.bytesPerDay)
        return "\(subject) grows by \(Wording.bytes(growth.bytesPerDay)) a day, and will be full in about "
            + "\(Wording.duration(max(60, daysLeft * 86400))).\(growth.cause)"
    }
}

extension WorkloadReport {
    /// The sentences that name the resource, the object and its writer, as far as they are known.
    fileprivate var cause: String {
        var text = ""
        if !resource.isEmpty { text += " The resource is \(resource) (objects: \(objects))." }
        guard !key.isEmpty else { return text }

        if isNew {
            text += " The newest object is \(key)"
        } else {
            text += " The busiest object is \(key)"
        }
        if !manager.isEmpty { text += ", written by \(manager)" }
        return text + "."
    }
}
