import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// The output formats for objects.
enum ObjectOutput: String, ExpressibleByArgument, CaseIterable {
    case table
    case wide
    case name
    case yaml
    case json
}

/// Lists or watches objects.
struct ResourceGetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "List or watch objects",
        usage: "martletctl resource get KIND [NAME ...] [<options>]",
        discussion: "With --from, the command reads backups or a snapshot, and needs no running store.")

    @Argument(
        help: ArgumentHelp(
            "The kind (plural, singular, short name or PLURAL.GROUP) and names; or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var options: ResourceOptions
    @OptionGroup var origin: OriginOptions
    @OptionGroup var moment: MomentOptions
    @OptionGroup var global: GlobalOptions

    @Flag(name: [.customShort("A"), .long], help: "List objects of all namespaces.")
    var allNamespaces = false

    @Option(name: [.customShort("o", allowingJoined: true), .long], help: "Output format of objects.")
    var output = ObjectOutput.table

    @Option(
        name: [.customShort("l", allowingJoined: true), .long],
        help: "List only objects with these labels: a=b,c!=d,e in (f,g),!h.")
    var selector: String?

    @Flag(help: "Watch for changes after listing.")
    var watch = false

    @Option(help: "With --watch: print the changes from this revision on, without listing first.")
    var rev: Int64?

    @Option(help: "The number of objects to read with each request. It does not limit the list.")
    var chunkSize = 500

    func run() async throws {
        guard global.writeOut == "simple" else {
            throw CommandError.badFeature("-w is for keys; objects are printed in the format of -o")
        }
        let (word, names) = try ObjectWords.parse(words, resource: options.resource)
        guard chunkSize > 0 else { throw CommandError.badArguments("--chunk-size must be at least 1") }
        if let rev {
            guard watch else { throw CommandError.badArguments("--rev needs --watch") }
            guard rev > 0 else { throw CommandError.badArguments("--rev must be at least 1") }
        }
        if !names.isEmpty {
            for (flag, isGiven) in [
                ("--all-namespaces", allNamespaces), ("--selector", self.selector != nil), ("--watch", watch),
            ] where isGiven { throw CommandError.badArguments("\(flag) cannot be used with names") }
        }

        var choice = try ObjectChoice(selector)
        try moment.check(origin)
        if origin.from != nil || moment.toRevision != nil { return try await printSaved(word, names, &choice) }

        try await global.withStore(options) { store, _ in
            let kind = try await options.resolve(word, store)
            let resource = kind.resource
            let objects = store.objects(resource, codec: OpaqueCodec())
            let isClusterWide = allNamespaces || !resource.isNamespaced
            let namespace = isClusterWide ? nil : options.namespace ?? "default"
            var printer = ObjectPrinter(resource: resource, output: output, hasNamespace: allNamespaces)

            if !names.isEmpty {
                let found = try await store.listing(of: kind, names: names, namespace: options.namespace)
                Self.warnOfMisplaced(found, kind)
                try printer.print(found.map(\.object), isList: names.count > 1)
                return
            }

            if watch { return try await follow(objects, namespace, &choice, &printer) }
            let found = try await store.listing(of: kind, namespace: namespace, pageSize: chunkSize) {
                choice.includes($0)
            }
            Self.warnOfMisplaced(found, kind)
            if found.isEmpty, let advice = await store.prefixAdvice() { Output.error("Warning: " + advice) }
            try printList(found.map(\.object), in: namespace, &choice, printer)
        }
    }

    /// Prints objects from backups, from a snapshot, or from an earlier revision of the store.
    private func printSaved(_ word: String, _ names: [String], _ choice: inout ObjectChoice) async throws {
        guard !watch else { throw CommandError.badArguments("--watch cannot be used with --from or --to-revision") }

        try await global.history(prefix: options.storagePrefix, from: { try moment.open(origin, $0) }) {
            history, store, progress in
            let lookup = KindLookup(resource: options.resource, store: store, history: history)
            let resource = try await lookup.resolveForReading(word)
            var namespace: String?
            if resource.isNamespaced, !allNamespaces { namespace = options.namespace ?? "default" }
            let prefix = store.root + resource.path + "/" + (namespace.map { $0 + "/" } ?? "")

            var found: [OpaqueObject] = []
            let revision = try await history.forEachKey(withPrefix: prefix) { key, value, revision in
                guard let location = history.registry.location(of: key) else { return }
                var object = OpaqueObject(name: location.name, namespace: location.namespace, bytes: value.array)
                object.identity.resourceVersion = ResourceVersion(rawValue: revision)
                if names.isEmpty || names.contains(location.name), choice.includes(object) { found.append(object) }
            }
            if found.isEmpty { try await history.refuseOtherPrefix(store) }
            progress.end()

            if let missing = names.first(where: { name in !found.contains { $0.identity.name == name } }) {
                throw CommandError.failure(
                    "\(prefix)\(missing): there is no such object at revision \(revision) of \(history.source.title)"
                )
            }
            let printer = ObjectPrinter(resource: resource, output: output, hasNamespace: allNamespaces)
            if names.count == 1 { return try printer.print(found, isList: false) }
            try printList(found, in: namespace, &choice, printer)
        }
    }

    private func printList(
        _ objects: [OpaqueObject], in namespace: String?, _ choice: inout ObjectChoice, _ printer: ObjectPrinter
    ) throws(CommandError) {
        if let warning = choice.takeWarning() { Output.error("Warning: " + warning) }

        if objects.isEmpty, output == .table || output == .wide {
            Output.error("No resources found\(namespace.map { " in \($0) namespace" } ?? "").")
            return
        }
        try printer.print(objects, isList: true)
    }

    private static func warnOfMisplaced(_ found: [ListedObject], _ kind: ObjectKind) {
        guard let warning = ListedObject.warning(about: found, of: kind) else { return }
        Output.error("Warning: " + TerminalText.line(warning))
    }

    /// Prints existing objects, then changes. An object counts as deleted when its labels no longer match, and as added
    /// when they begin to match, as in the API server's watch. Starts again when the history has been compacted.
    /// With `--rev` it prints only changes, and fails when one of them has been compacted.
    private func follow(
        _ objects: ObjectCollection<OpaqueCodec>, _ namespace: String?, _ choice: inout ObjectChoice,
        _ printer: inout ObjectPrinter
    ) async throws {
        let version = rev.map { ResourceVersion(rawValue: $0 - 1) }
        while true {
            do {
                // The objects that match now, by namespace and name.
                var chosen = try await matching(at: version, objects, namespace, &choice)
                for try await event in objects.watch(namespace: namespace, from: version) {
                    guard let object = event.object else { continue }
                    let location = ObjectIdentity(namespace: object.identity.namespace, name: object.identity.name)

                    var isChosen = choice.includes(object)
                    if let warning = choice.takeWarning() { Output.error("Warning: " + warning) }
                    if case .deleted = event { isChosen = false }
                    var wasChosen: Bool
                    if isChosen {
                        wasChosen = !chosen.insert(location).inserted
                    } else {
                        wasChosen = chosen.remove(location) != nil
                    }
                    // Without a selector, `chosen` lacks the objects from before `--rev`, so the event's type decides.
                    if selector == nil { wasChosen = if case .added = event { false } else { true } }

                    switch (wasChosen, isChosen) {
                    case (false, true): try printer.print(object, event: "ADDED")
                    case (true, true): try printer.print(object, event: "MODIFIED")
                    case (true, false): try printer.print(object, event: "DELETED")
                    case (false, false): break
                    }
                }
                return
            } catch let error as ObjectStoreError where error.code == .expired {
                if let rev {
                    throw CommandError.failure(
                        "the history since revision \(rev) has been compacted; without --rev, the watch lists first")
                }
                Output.error("the history has been compacted; listing again")
            }
        }
    }

    /// Returns the objects that matched the selector at `version`; none without a version or without a selector.
    private func matching(
        at version: ResourceVersion?, _ objects: ObjectCollection<OpaqueCodec>, _ namespace: String?,
        _ choice: inout ObjectChoice
    ) async throws -> Set<ObjectIdentity> {
        guard let version, version > 0, selector != nil else { return [] }

        var chosen: Set<ObjectIdentity> = []
        var token: String?
        repeat {
            let page = try await objects.list(
                namespace: namespace, limit: chunkSize, continueToken: token,
                version: token == nil ? .exact(version) : .mostRecent)
            for object in page.items where choice.includes(object) {
                chosen.insert(ObjectIdentity(namespace: object.identity.namespace, name: object.identity.name))
            }
            token = page.continueToken
        } while token != nil
        return chosen
    }
}

/// The words that name objects: `KIND`, `KIND NAME...` or `KIND/NAME`.
enum ObjectWords {
    static func parse(_ words: [String], resource: String?) throws(CommandError) -> (kind: String, names: [String]) {
        guard let first = words.first else { throw .badArguments("name a kind, such as configmaps") }
        let parts = first.split(atByte: "/", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count == 2 {
            guard words.count == 1 else { throw .badArguments("KIND/NAME must be the only argument") }
            return (String(parts[0]), [String(parts[1])])
        }
        return (first, Array(words.dropFirst()))
    }
}

/// Prints objects in the chosen format.
struct ObjectPrinter {
    let resource: Resource
    let output: ObjectOutput
    let hasNamespace: Bool
    private var hasHeadings = false
    private var widths: [Int] = []

    init(resource: Resource, output: ObjectOutput, hasNamespace: Bool) {
        self.resource = resource
        self.output = output
        self.hasNamespace = hasNamespace
    }

    func print(_ objects: [OpaqueObject], isList: Bool) throws(CommandError) {
        switch output {
        case .table, .wide:
            var table = ObjectTable(ObjectRow.headings(isWide: output == .wide, hasNamespace: hasNamespace))
            let now = ObjectRow.nowSeconds()
            for object in objects {
                table.append(
                    ObjectRow(object, of: resource).cells(isWide: output == .wide, hasNamespace: hasNamespace, now: now)
                )
            }
            Output.write(text: table.render())
        case .name: Output.write(text: objects.map { name($0) + "\n" }.joined())
        case .yaml, .json:
            var trees: [JSONValue] = []
            for object in objects { trees.append(try tree(object)) }
            let value: JSONValue =
                isList ? ["apiVersion": "v1", "kind": "List", "items": .array(trees)] : trees.first ?? .null
            Output.write(text: output == .yaml ? YAMLWriter.text(of: value) : value.prettyPrinted + "\n")
        }
    }

    /// Prints one change of a watched object.
    mutating func print(_ object: OpaqueObject, event: String) throws(CommandError) {
        switch output {
        case .table, .wide:
            let isWide = output == .wide
            let headings = ["EVENT"] + ObjectRow.headings(isWide: isWide, hasNamespace: hasNamespace)
            let row = ObjectRow(object, of: resource)
                .cells(isWide: isWide, hasNamespace: hasNamespace, now: ObjectRow.nowSeconds())
            let cells = [event] + row.map(TerminalText.line)

            if widths.isEmpty { widths = headings.map { $0 == "NAME" ? 24 : $0.count + 2 } }
            ObjectTable.widen(&widths, for: cells)
            if !hasHeadings { Output.write(text: ObjectTable.line(headings, widths)) }
            hasHeadings = true
            Output.write(text: ObjectTable.line(cells, widths))
        case .name: Output.write(text: "\(event) \(name(object))\n")
        case .yaml: Output.write(text: "---\n# \(event)\n" + YAMLWriter.text(of: try tree(object)))
        case .json:
            let value: JSONValue = ["type": .string(event), "object": try tree(object)]
            Output.write(text: String(decoding: value.bytes, as: UTF8.self) + "\n")
        }
    }

    private func name(_ object: OpaqueObject) -> String {
        let kind = object.header?.kind ?? resource.builtInKind ?? resource.name
        return TerminalText.line(resource.title(kind: kind, name: object.identity.name))
    }

    private func tree(_ object: OpaqueObject) throws(CommandError) -> JSONValue {
        do throws(ObjectStoreError) {
            let decoded = try object.decoded()
            if !decoded.unknownFields.isEmpty { decoded.warnOfUnknownFields(in: name(object)) }
            return decoded.object.fields
        } catch {
            throw .failure("\(name(object)): \(error.message)")
        }
    }
}

extension DecodedObject {
    func warnOfUnknownFields(in title: String) {
        guard !unknownFields.isEmpty else { return }
        Output.error("Warning: " + TerminalText.line("\(title) is shown without \(Self.describe(unknownFields))"))
    }
}
