extension ObjectStore {
    /// Creates the objects of manifests or updates them by three-way merge, as `martletctl apply` does.
    ///
    /// All objects are checked before the first write. Objects are pruned only after all writes have succeeded. After
    /// an error of the store, the same call can be repeated.
    ///
    /// - Parameter onEvent: receives each warning and each change as it happens.
    /// - Throws: ``ManifestError`` with all problems if an object is refused; ``ObjectStoreError`` if the store fails.
    @discardableResult
    public func apply(
        _ manifests: Manifests, options: ApplyOptions = ApplyOptions(),
        onEvent: @Sendable (ApplyEvent) -> Void = { _ in }
    ) async throws -> ApplyReport {
        if !options.isDryRun, !options.bypassesAPIServer, try await hasAPIServer() {
            throw ManifestError.refused(options.names.refusal(of: "apply"))
        }

        var changes: [ObjectChange] = []
        var warnings: [String] = []
        var reported: Set<String> = []
        func report(_ event: ApplyEvent) {
            switch event {
            case .change(let change): changes.append(change)
            case .warning(let warning):
                // An atomic apply plans again after another client's write, and the new plan repeats the warnings.
                guard reported.insert(warning).inserted else { return }
                warnings.append(warning)
            }
            onEvent(event)
        }

        for _ in 0..<ApplyPlan.attemptsMax {
            var plan = try await ApplyPlan(manifests, store: self, options: options)
            for warning in plan.warnings { report(.warning(warning)) }
            if plan.refusals.isEmpty { plan.refusals = try await plan.oversizedObjects() }
            guard plan.refusals.isEmpty else { throw manifests.error(.refused, plan.refusals) }

            if options.isDryRun {
                if options.isAtomic, let reason = try await plan.atomicSizeRefusal() { throw plan.doesNotFit(reason) }
            } else if options.isAtomic {
                guard try await plan.writeAtomically() else { continue }
            } else {
                try await plan.write(report: report)
                return ApplyReport(changes: changes, warnings: warnings)
            }

            for step in plan.steps { report(.change(step.change)) }
            return ApplyReport(changes: changes, warnings: warnings)
        }

        throw ManifestError.refused("\(options.names.atomic): \(ApplyPlan.contention)")
    }

    /// What ``apply(_:options:onEvent:)`` would change, as `martletctl diff` shows it. Only reads the store.
    ///
    /// A conflict is shown as the change that forcing it would make. Secrets have sizes instead of values.
    ///
    /// - Throws: ``ManifestError`` with all problems if an object is refused; ``ObjectStoreError`` if the store fails.
    public func diff(_ manifests: Manifests, options: ApplyOptions = ApplyOptions()) async throws -> ManifestDiff {
        let plan = try await ApplyPlan(manifests, store: self, options: options, isPreview: true)
        guard plan.refusals.isEmpty else { throw manifests.error(.refused, plan.refusals) }

        var changes: [ObjectChange] = []
        var text = ""
        for step in plan.steps {
            guard let difference = plan.difference(step) else { continue }
            changes.append(step.change)
            text += difference
        }
        return ManifestDiff(changes: changes, text: text, warnings: plan.warnings)
    }
}
