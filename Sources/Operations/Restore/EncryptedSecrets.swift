import CMartletOpenSSL
import MartletHost
import MartletHostPlans
import MartletMVCC
import MartletPrimitives
import MartletYAML

/// The keys that the Secrets of a store need.
///
/// An API server stores `k8s:enc:PROVIDER:v1:KEY:` and the ciphertext. Source: Kubernetes' "Encrypting Confidential
/// Data at Rest".
struct EncryptedSecrets {
    private struct Key: Hashable {
        let provider: String
        let name: String
    }

    /// The beginnings of the names that k3s gives its own keys.
    private static let k3sNames = ["aescbckey", "secretboxkey"]
    private static let blockBytes = 16

    /// For each name of a key, the first two blocks of each ciphertext. A replaced key may have kept its name.
    private var samples: [Key: [[UInt8]]] = [:]

    init() {}

    /// Reads all objects, because an API server can encrypt other kinds with the same keys.
    init(_ store: Store) throws { try store.forEach(prefix: "/registry/") { add($1) } }

    mutating func add(_ value: [UInt8]) {
        guard value.starts(with: "k8s:enc:".utf8) else { return }
        let parts = value.split(separator: UInt8(ascii: ":"), maxSplits: 5, omittingEmptySubsequences: false)
        guard parts.count == 6 else { return }

        let key = Key(
            provider: String(decoding: parts[2], as: UTF8.self), name: String(decoding: parts[4], as: UTF8.self))
        samples[key, default: []].append(Array(parts[5].prefix(2 * Self.blockBytes)))
    }

    /// Says where the keys are, and returns the first of the API server's files that has them all. If the keys
    /// are spread over several files, it returns their combination.
    func keys(among files: [ServerRecord.File]) -> (keys: SecretKeys, file: ServerRecord.File?) {
        guard !samples.isEmpty else { return (.notEncrypted, nil) }
        let local = samples.filter { $0.key.provider != "kms" }
        guard local.count == samples.count else { return (.inService, nil) }

        var lacking = local
        var needed: [ServerRecord.File] = []
        for file in files {
            if Self.undecryptable(local, with: file).isEmpty { return (.inFile(path: file.path), file) }

            let rest = Self.undecryptable(lacking, with: file)
            if rest != lacking { needed.append(file) }
            lacking = rest
        }
        if lacking.isEmpty, let file = Self.combine(needed) { return (.inFile(path: file.path), file) }

        if local.keys.allSatisfy({ Self.k3sNames.contains(where: $0.name.hasPrefix) }) { return (.inData, nil) }
        return (.missing(names: lacking.keys.map(\.name).sorted()), nil)
    }

    private static func undecryptable(_ samples: [Key: [[UInt8]]], with file: ServerRecord.File) -> [Key: [[UInt8]]] {
        var rest = samples
        for candidate in secrets(in: file.content ?? []) { rest[candidate.key]?.removeAll { opens($0, candidate) } }
        return rest.filter { !$0.value.isEmpty }
    }

    /// Returns the first file, with the keys of the others as further providers for each of its resources. An API
    /// server writes with the first provider, and reads with all.
    private static func combine(_ files: [ServerRecord.File]) -> ServerRecord.File? {
        guard let first = files.first else { return nil }
        let added = files.dropFirst().flatMap { secrets(in: $0.content ?? []) }.map { key, secret in
            let text = String(decoding: Base64.standard.encode(secret), as: UTF8.self)
            return
                "{\(yamlString(key.provider)): {keys: [{name: \(yamlString(key.name)), secret: \(yamlString(text))}]}}"
        }

        var lines = ["apiVersion: apiserver.config.k8s.io/v1", "kind: EncryptionConfiguration", "resources:"]
        for entry in resources(in: first.content ?? []) {
            let providers = (field("providers", of: entry)?.elements ?? []).map(flowText) + added
            lines += ["  - resources: " + flowText(field("resources", of: entry)), "    providers:"]
            lines += providers.map { "      - " + $0 }
        }
        return ServerRecord.File(.policy, first.path, Array((lines.joined(separator: "\n") + "\n").utf8))
    }

    /// Writes a node on one line. The providers with local keys have no scalars other than strings.
    private static func flowText(_ node: YAMLNode?) -> String {
        if let elements = node?.elements { return "[" + elements.map(flowText).joined(separator: ", ") + "]" }
        guard let members = try? node?.members() else { return yamlString(node?.text ?? "") }
        return "{" + members.map { "\(yamlString($0.name)): \(flowText($0.value))" }.joined(separator: ", ") + "}"
    }

    private static func field(_ name: String, of node: YAMLNode?) -> YAMLNode? {
        (try? node?.members())?.first { $0.name == name }?.value
    }

    private static func resources(in bytes: [UInt8]) -> [YAMLNode] {
        let root = (try? YAMLNode.documents(in: String(decoding: bytes, as: UTF8.self)))?.first
        return field("resources", of: root)?.elements ?? []
    }

    private static func secrets(in bytes: [UInt8]) -> [(key: Key, secret: [UInt8])] {
        let entries = resources(in: bytes).flatMap { field("providers", of: $0)?.elements ?? [] }
        return entries.flatMap { (try? $0.members()) ?? [] }.flatMap { provider in
            (field("keys", of: provider.value)?.elements ?? []).compactMap { entry in
                guard let name = field("name", of: entry)?.text, let text = field("secret", of: entry)?.text,
                    let secret = Base64.standard.decode(text.utf8)
                else { return nil }
                return (Key(provider: provider.name, name: name), secret)
            }
        }
    }

    /// Returns whether a key decrypts the sample. With `aescbc`, the first block is the initialization vector, and the
    /// second must decrypt to the beginning of an object. For other providers, a matching name is enough.
    private static func opens(_ sample: [UInt8], _ candidate: (key: Key, secret: [UInt8])) -> Bool {
        guard candidate.key.provider == "aescbc" else { return true }
        let ciphers = [16: EVP_aes_128_cbc(), 24: EVP_aes_192_cbc(), 32: EVP_aes_256_cbc()]
        guard sample.count == 2 * blockBytes, let cipher = ciphers[candidate.secret.count],
            let context = EVP_CIPHER_CTX_new()
        else { return false }
        defer { EVP_CIPHER_CTX_free(context) }

        var plain = [UInt8](repeating: 0, count: 2 * blockBytes)
        var count: Int32 = 0
        let isDone =
            EVP_DecryptInit_ex(context, cipher, nil, candidate.secret, sample) == 1
            && EVP_CIPHER_CTX_set_padding(context, 0) == 1
            && EVP_DecryptUpdate(context, &plain, &count, Array(sample[blockBytes...]), Int32(blockBytes)) == 1
        return isDone && (plain.starts(with: "k8s\0".utf8) || plain.starts(with: "{\"".utf8))
    }
}
