import ArgumentParser
import Client
import RemoteStore
import ToolSupport

/// Creates or updates objects from manifests, by three-way merge.
///
/// Nothing is written unless all files can be read, all objects are valid and small enough, and none has a conflict. With
/// `--atomic` the objects are written in one transaction, else one after the other.
struct ApplyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply", abstract: "Create or update objects from manifests",
        usage: "martletctl apply -f FILE [<options>]")

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var bypass: BypassOptions
    @OptionGroup var global: GlobalOptions

    @Flag(help: "Write all objects in one transaction, or none.")
    var atomic = false

    @Flag(help: "Overwrite fields that others have changed since the last apply.")
    var forceConflicts = false

    @Flag(help: "Print the changes, but do not write them.")
    var dryRun = false

    /// The maximum number of attempts to merge and write an object that other clients change concurrently.
    private static let attemptsMax = 10

    func run() async throws {
        let objects = try Manifests.read(manifests.filename, standardInput: { StandardInput.readAll() })
        try await global.store(options) { store, client in
            if !dryRun, try await bypass.protects(store) { throw CommandError.failure(BypassOptions.refusal("apply")) }
            let resolver = try await options.resolver(for: objects, store)
            var planning = ApplyPlan.Options()
            planning.namespace = options.namespace
            planning.forcesConflicts = forceConflicts
            let plan = try await Self.plan(objects, store, resolver, planning)
            let oversized = try await plan.oversizedObjects(client)
            guard oversized.isEmpty else { throw CommandError.failure(oversized.joined(separator: "\n")) }
            if dryRun {
                if atomic, let refusal = try await plan.atomicSizeRefusal(client) {
                    throw CommandError.failure(Self.doesNotFit(plan, refusal))
                }
                for step in plan.steps { Output.write(text: "\(step.name) \(step.action.rawValue) (dry run)\n") }
            } else if atomic {
                try await writeAtomically(plan, objects, store, client, resolver, planning)
            } else {
                for step in plan.steps { try await write(step, store, resolver, planning) }
            }
        }
    }

    /// The plan for all objects. Throws if the plan has problems.
    private static func plan(
        _ objects: [ManifestObject], _ store: ObjectStore, _ resolver: KindResolver, _ options: ApplyPlan.Options
    ) async throws -> ApplyPlan {
        let plan = try await ApplyPlan.make(objects, store: store, resolver: resolver, options: options)
        guard plan.refusals.isEmpty else { throw CommandError.failure(plan.refusals.joined(separator: "\n")) }
        return plan
    }

    private static func doesNotFit(_ plan: ApplyPlan, _ reason: String) -> String {
        "--atomic: \(plan.steps.count) objects do not fit into one transaction: \(reason)"
    }

    private func write(
        _ first: ApplyPlan.Step, _ store: ObjectStore, _ resolver: KindResolver, _ planning: ApplyPlan.Options
    ) async throws {
        var step = first
        for _ in 0..<Self.attemptsMax {
            var isWritten = step.action == .unchanged
            if !isWritten { isWritten = try await ApplyPlan.write(step, store: store) }
            if isWritten {
                Output.write(text: "\(step.name) \(step.action.rawValue)\n")
                return
            }
            guard let next = try await Self.plan([step.manifest], store, resolver, planning).steps.first else { break }
            step = next
        }
        throw CommandError.failure("\(step.name): gave up: another write came first every time")
    }

    private func writeAtomically(
        _ first: ApplyPlan, _ objects: [ManifestObject], _ store: ObjectStore, _ client: EtcdClient,
        _ resolver: KindResolver, _ planning: ApplyPlan.Options
    ) async throws {
        var plan = first
        for _ in 0..<Self.attemptsMax {
            let isWritten: Bool
            do throws(ClientError) { isWritten = try await plan.writeAtomically(client) } catch {
                let isTooLarge = error.message.contains("too many operations") || error.message.contains("too large")
                throw CommandError.failure(isTooLarge ? Self.doesNotFit(plan, error.message) : error.description)
            }
            if isWritten {
                for step in plan.steps { Output.write(text: "\(step.name) \(step.action.rawValue)\n") }
                return
            }
            plan = try await Self.plan(objects, store, resolver, planning)
        }
        throw CommandError.failure("--atomic: gave up: another write came first every time")
    }
}

extension ResourceOptions {
    /// The resolver for the resources of manifests. It reads the store's definitions only for unknown kinds.
    func resolver(for objects: [ManifestObject], _ store: ObjectStore) async throws -> KindResolver {
        var resolver = try KindResolver(override: resource)
        resolver.learn(from: objects.map(\.object))
        if objects.contains(where: { !resolver.knows($0.object) }) { try await resolver.learn(from: store) }
        return resolver
    }

    /// The resource that a user names.
    func resolve(_ word: String, _ store: ObjectStore) async throws -> Resource {
        var resolver = try KindResolver(override: resource)
        if resource == nil, KubernetesKinds.kind(named: word) == nil { try await resolver.learn(from: store) }
        return try resolver.resource(named: word)
    }
}
