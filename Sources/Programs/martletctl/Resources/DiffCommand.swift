import ArgumentParser
import RemoteStore
import ToolSupport

/// Shows the changes that `apply` would make. The exit code is 0 without changes, 1 with changes, and greater after an
/// error.
struct DiffCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Show what apply would change; exit code 1 if anything")

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let objects = try Manifests.read(manifests.filename, standardInput: { StandardInput.readAll() })
        let text = try await global.store(options) { store, _ in
            let resolver = try await options.resolver(for: objects, store)
            var planning = ApplyPlan.Options()
            planning.namespace = options.namespace
            planning.forcesConflicts = true
            let plan = try await ApplyPlan.make(objects, store: store, resolver: resolver, options: planning)
            guard plan.refusals.isEmpty else {
                throw CommandError.invalidInput(plan.refusals.joined(separator: "\n"))
            }
            return plan.steps.map(Self.difference).joined()
        }
        Output.write(text: text)
        if !text.isEmpty { throw CommandError.failure("") }
    }

    /// The changes of one object as a unified diff of YAML; empty without changes.
    private static func difference(_ step: ApplyPlan.Step) -> String {
        guard step.action != .unchanged else { return "" }
        let before = step.live.flatMap(ApplyPlan.decode).map { shown($0) } ?? ""
        var result = step.result
        if step.live == nil {
            // The store sets these fields when the object is created.
            result["metadata"]?["uid"] = nil
            result["metadata"]?["creationTimestamp"] = nil
        }
        let after = shown(result)
        guard !before.hasSameBytes(as: after) else { return "" }
        return "--- stored \(step.key)\n+++ \(TerminalText.line(step.manifest.file)) \(step.name)\n"
            + LineDiff.unified(from: before, to: after)
    }

    /// The object as YAML, without the annotation that holds the last applied manifest.
    private static func shown(_ object: Unstructured) -> String {
        var object = object
        object.annotations[ThreeWayMerge.annotation] = nil
        return YAMLWriter.text(of: object.fields)
    }
}
