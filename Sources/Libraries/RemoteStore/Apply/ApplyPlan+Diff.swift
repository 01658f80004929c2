extension ApplyPlan {
    /// The changes of one object as a unified diff of YAML; nil if nothing but its last-applied annotation changes.
    func difference(_ step: Step) -> String? {
        let change = step.change
        guard change.action != .unchanged else { return nil }

        let stored = step.live?.object.map(LastApplied.removed)
        var result = step.value.flatMap { try? JSONValue(parsing: $0).object }
            .map { LastApplied.removed(from: Unstructured(fields: $0)) }
        if change.action == .created {
            // The store sets these fields when the object is created.
            result?.uid = nil
            result?.creationTimestamp = nil
        }
        guard change.action != .configured || stored != result else { return nil }

        let hides = hidesValues(of: [stored, result].compactMap { $0 }, in: change.resource)
        func text(_ object: Unstructured?, against other: Unstructured?, note: String) -> String {
            guard let fields = object?.fields else { return "" }
            return YAMLWriter.text(of: hides ? SecretMask.masked(fields, against: other?.fields, note: note) : fields)
        }

        let before = text(stored, against: result, note: "before")
        let after = text(result, against: stored, note: "after")

        let source = step.index.map { manifests[$0].file } ?? (change.action == .pruned ? "/dev/null" : "stored")
        let remark =
            switch change.action {
            case .moved: " (moved to \(change.key))"
            case .pruned: " (pruned)"
            case .created, .configured, .unchanged: ""
            }
        let headings = ["--- stored \(change.previousKey ?? change.key)", "+++ \(source) \(change.title)\(remark)"]
        return headings.map { ControlCharacters.escaped($0, keepsLayout: false) + "\n" }.joined()
            + LineDiff.unified(from: before, to: after)
    }
}
