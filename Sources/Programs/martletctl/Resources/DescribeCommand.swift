import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import RemoteStore

/// Prints an object and the metadata of its record.
struct DescribeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "describe", abstract: "Show an object with its key, size and revisions",
        usage: "martletctl describe KIND NAME [<options>]")

    @Argument(help: ArgumentHelp("The kind and names, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var options: ResourceOptions
    @OptionGroup var secrets: SecretOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let (word, names) = try ObjectWords.parse(words, resource: options.resource)
        guard !names.isEmpty else {
            throw CommandError.badArguments("name the objects, as in: describe configmap NAME")
        }

        try await global.withStore(options) { store, client in
            let kind = try await options.resolve(word, store)
            for (index, name) in names.enumerated() {
                for found in try await store.listing(of: kind, names: [name], namespace: options.namespace) {
                    let location = ObjectIdentity(namespace: found.object.identity.namespace, name: name)
                    let key = try store.key(found.resource, namespace: location.namespace, name: name)
                    var request = Etcdserverpb_RangeRequest()
                    request.key = Data(key.utf8)
                    guard let record = try await client.range(request).kvs.first else {
                        throw CommandError.failure("\(key): there is no such object")
                    }
                    Output.write(text: (index > 0 ? "\n" : "") + describe(record, key, location, found.resource))
                }
            }
        }
    }

    private func describe(
        _ record: Mvccpb_KeyValue, _ key: String, _ location: ObjectIdentity, _ resource: Resource
    ) -> String {
        let bytes = Array(record.value)
        let header = ObjectHeader(bytes)
        let encryption = Encryption(bytes)

        var fields = header?.encoding == .json ? (try? JSONValue(parsing: bytes))?.object : nil
        if ObjectHeader.isProtobuf(bytes) { fields = Self.fields(ofProtobuf: bytes, key: key) }
        var annotations = header?.annotations ?? [:]
        if !secrets.showSecrets, SecretMask.applies(to: Unstructured(fields: fields ?? [:]), in: resource) {
            fields = fields.flatMap { SecretMask.masked(.object($0)).object }
            annotations = SecretMask.masked(annotations: annotations)
        }

        // The metadata of an encrypted object cannot be read. Only its key gives its name, namespace and kind.
        func field(_ text: String) -> String { encryption == nil ? text : "<encrypted>" }
        let line = TerminalText.line
        var lines: [(String, String)] = [
            ("Name", line(header?.name ?? location.name)),
            ("Namespace", line((header == nil ? location.namespace : header?.namespace) ?? "<none>")),
            ("Kind", line(header?.kind ?? resource.builtInKind ?? "?")),
            ("API Version", field(line(header?.apiVersion ?? "?"))), ("UID", field(line(header?.uid ?? "<none>"))),
        ]
        lines += [
            ("Generation", field(header?.generation.map { "\($0)" } ?? "<none>")),
            ("Age", field(ObjectRow.age(since: header?.creationSeconds, now: ObjectRow.nowSeconds()))),
            ("Labels", field(Self.pairs(header?.labels ?? [:]))),
            ("Annotations", field(Self.pairs(Self.shortened(annotations)))),
        ]
        lines += [
            ("Key", line(key)), ("Encoding", line(encryption?.description ?? header?.encoding.rawValue ?? "unknown")),
            ("Size", "\(bytes.count) bytes"), ("Created at revision", "\(record.createRevision)"),
            ("Changed at revision", "\(record.modRevision)"), ("Writes", "\(record.version)"),
        ]
        if record.lease != 0 { lines.append(("Lease", String(record.lease, radix: 16))) }

        let width = lines.map(\.0.count).max() ?? 0
        var text = lines.map { name, value in
            let indented = value.split(separator: "\n", omittingEmptySubsequences: false)
                .joined(separator: "\n" + String(repeating: " ", count: width + 3))
            return name + ":" + String(repeating: " ", count: width - name.count + 2) + indented + "\n"
        }.joined()

        if var members = fields {
            for field in ["apiVersion", "kind", "metadata"] { members[field] = nil }
            if !members.isEmpty { text += "\n" + YAMLWriter.text(of: .object(members)) }
        }
        return text
    }

    private static func fields(ofProtobuf bytes: [UInt8], key: String) -> [String: JSONValue]? {
        do throws(ObjectStoreError) {
            let decoded = try DecodedObject(bytes)
            decoded.warnOfUnknownFields(in: key)
            return decoded.object.fields.object
        } catch {
            Output.error("Warning: " + TerminalText.line("\(key): \(error.message)"))
            return nil
        }
    }

    private static func pairs(_ map: [String: String]) -> String {
        let lines = map.sortedMembers.map { TerminalText.line("\($0.name)=\($0.value)") }
        return lines.isEmpty ? "<none>" : lines.joined(separator: "\n")
    }

    /// Removes the last applied manifest, and shortens values to one line.
    private static func shortened(_ annotations: [String: String]) -> [String: String] {
        var result: [String: String] = [:]
        for (key, value) in annotations where !LastApplied.annotations.contains(key) {
            let line = value.split(whereSeparator: \.isNewline).joined(separator: " ")
            result[key] = line.count > 100 ? line.prefix(97) + "..." : line
        }
        return result
    }
}
