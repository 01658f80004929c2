/// Merges a manifest into the stored object and keeps fields that others have set. The merge compares the manifest that
/// was applied last, the new manifest, and the stored object.
///
/// - Fields of the manifest are set. Fields that were in the last manifest and are not in the new one are removed. All
///   others stay. The value null requests removal and is never stored.
/// - In built-in kinds, lists whose elements have names are merged by name. Other lists are replaced.
/// - A field that another client has changed since the last apply is a conflict, unless it has the new value already.
struct ThreeWayMerge: Sendable {
    /// A field that another client has changed.
    struct Conflict: Sendable, Hashable {
        let field: String
        let message: String
    }

    private(set) var result: JSONValue
    private(set) var conflicts: [Conflict] = []
    /// True to merge lists by the names of their elements.
    private let mergesLists: Bool
    /// True if the last manifest is unknown. Every difference then counts as a change by another client.
    private let isFirstApply: Bool
    private let hidesValues: Bool

    /// - Parameters:
    ///   - last: the manifest that was applied last; nil if unknown. A large manifest is stored with digests in place
    ///     of its long values (`ManifestOutline`). `LastApplied.manifest` has put back the values that `live` or
    ///     `wanted` still contains, so a remaining digest differs from both.
    ///   - wanted: the new manifest.
    ///   - live: the stored object.
    ///   - mergesLists: true for built-in kinds, whose lists are known.
    ///   - hidesValues: true for a Secret, whose conflicts name only sizes.
    init(last: JSONValue?, wanted: JSONValue, live: JSONValue, mergesLists: Bool, hidesValues: Bool = false) {
        self.hidesValues = hidesValues
        self.mergesLists = mergesLists
        isFirstApply = last == nil
        result = live

        // Nulls are never stored, so they are dropped from the last manifest. The new manifest keeps its nulls, which
        // the merge treats as removals. Exact keys keep apart field names that differ only in their Unicode form.
        let known = last?.withoutNulls.withExactKeys
        result = merge(last: known, wanted: wanted.withExactKeys, live: live.withExactKeys, path: "").withPlainKeys
    }

    private mutating func merge(last: JSONValue?, wanted: JSONValue, live: JSONValue?, path: String) -> JSONValue {
        switch (wanted, live) {
        case (.object(let wanted), .object(let live)?):
            return .object(merge(last: last?.object, wanted: wanted, live: live, path: path))
        case (.array(let elements), .array(let current)?):
            guard let key = listKey(path, [elements, current, last?.array ?? []]) else { break }
            return .array(merge(last: last?.array ?? [], elements, current, by: key, path: path))
        default: break
        }

        let wanted = wanted.withoutNulls
        if let live, live.withoutNulls != wanted, isFirstApply || last != live.withoutNulls {
            addConflict(path, last, live, "the manifest wants", wanted)
        }
        return wanted
    }

    private mutating func merge(
        last: [String: JSONValue]?, wanted: [String: JSONValue], live: [String: JSONValue], path: String
    ) -> [String: JSONValue] {
        var result = live
        for (key, value) in wanted.sorted(by: { $0.key < $1.key }) {
            let field = FieldPath.member(path, key)
            if value == .null {
                if let current = live[key] { checkRemoval(field, last?[key], current) }
                result[key] = nil
            } else if let current = live[key] {
                result[key] = merge(last: last?[key], wanted: value, live: current, path: field)
            } else {
                if let last = last?[key] { addMissingFieldConflict(field, last, value) }
                result[key] = value.withoutNulls
            }
        }

        for (key, value) in (last ?? [:]).sorted(by: { $0.key < $1.key }) where wanted[key] == nil {
            let field = FieldPath.member(path, key)
            guard let current = live[key] else { continue }
            result[key] = remove(value, from: current, path: field)
        }
        return result
    }

    /// Removes the fields of the last manifest that the new one does not have. Fields that other clients added stay.
    private mutating func remove(_ last: JSONValue, from live: JSONValue, path: String) -> JSONValue? {
        if case .object(let applied) = last, case .object(var current) = live {
            for (key, value) in applied.sorted(by: { $0.key < $1.key }) {
                guard let inner = current[key] else { continue }
                current[key] = remove(value, from: inner, path: FieldPath.member(path, key))
            }
            return current.isEmpty ? nil : .object(current)
        }

        checkRemoval(path, last, live)
        return nil
    }

    private mutating func merge(
        last: [JSONValue], _ wanted: [JSONValue], _ live: [JSONValue], by key: String, path: String
    ) -> [JSONValue] {
        func byName(_ list: [JSONValue]) -> [JSONValue: JSONValue] {
            Dictionary(list.compactMap { item in item[key].map { ($0, item) } }) { first, _ in first }
        }
        let lastItems = byName(last)
        let wantedItems = byName(wanted)
        let liveItems = byName(live)

        var result: [JSONValue] = []
        for item in wanted {
            guard let name = item[key] else { continue }
            let field = "\(path)[\(key)=\(name.short)]"
            if let current = liveItems[name] {
                result.append(merge(last: lastItems[name], wanted: item, live: current, path: field))
            } else {
                if let applied = lastItems[name] { addMissingFieldConflict(field, applied, item) }
                result.append(item.withoutNulls)
            }
        }

        // Elements that other clients added are kept, after the manifest's elements. An element that the manifest has
        // dropped is removed entirely, even if other clients added fields to it. Fields that they changed are
        // conflicts.
        for item in live {
            guard let name = item[key], wantedItems.index(forKey: name) == nil else { continue }
            if let applied = lastItems[name] {
                _ = remove(applied, from: item, path: "\(path)[\(key)=\(name.short)]")
            } else {
                result.append(item)
            }
        }
        return result
    }

    private mutating func addConflict(
        _ field: String, _ last: JSONValue?, _ live: JSONValue, _ reason: String, _ wanted: JSONValue?
    ) {
        let before = isFirstApply ? "not applied before" : "applied \(last.map { shown($0, field) } ?? "nothing")"
        let now = wanted.map { "\(reason) \(shown($0, field))" } ?? reason
        conflicts.append(Conflict(field: field, message: "\(before), stored is \(shown(live, field)), \(now)"))
    }

    /// Reports a conflict if a field to be removed has changed since it was applied.
    private mutating func checkRemoval(_ field: String, _ last: JSONValue?, _ live: JSONValue) {
        if live != .null, last != live.withoutNulls { addConflict(field, last, live, "the manifest removes it", nil) }
    }

    /// Reports a conflict for a field that another client has removed, and that the manifest still sets.
    private mutating func addMissingFieldConflict(_ field: String, _ last: JSONValue, _ wanted: JSONValue) {
        let message = "applied \(shown(last, field)), removed since, the manifest wants \(shown(wanted, field))"
        conflicts.append(Conflict(field: field, message: message))
    }

    private func shown(_ value: JSONValue, _ field: String) -> String {
        if ManifestOutline.isDigest(value) { return "another value" }
        return (hidesValues ? SecretMask.placeholder(for: value, at: field) : nil) ?? value.short
    }

    /// The field that identifies the elements of these lists; nil if the lists are replaced as a whole.
    private func listKey(_ path: String, _ lists: [[JSONValue]]) -> String? {
        guard mergesLists else { return nil }
        let name = path.split(separator: ".").last.map { $0.prefix { $0 != "[" } } ?? ""
        return Self.listKeys[String(name)]?.first { key in
            lists.allSatisfy { list in Set(list.compactMap { $0[key] }).count == list.count }
        }
    }

    /// Source: the merge keys in Kubernetes' API types.
    static let listKeys: [String: [String]] = [
        "containers": ["name"], "initContainers": ["name"], "ephemeralContainers": ["name"], "env": ["name"],
        "volumes": ["name"], "volumeMounts": ["mountPath"], "volumeDevices": ["devicePath"],
        "imagePullSecrets": ["name"], "secrets": ["name"], "hostAliases": ["ip"], "ports": ["containerPort", "port"],
        "ownerReferences": ["uid"], "conditions": ["type"], "topologySpreadConstraints": ["topologyKey"],
    ]
}

extension JSONValue {
    /// A short form of the value for messages.
    var short: String {
        let text = String(decoding: bytes, as: UTF8.self)
        return text.count > 60 ? text.prefix(57) + "..." : text
    }

    /// Removes members with the value null at any depth. List elements stay, even if they are null.
    var withoutNulls: JSONValue {
        switch self {
        case .object(let members): .object(members.filter { $0.value != .null }.mapValues(\.withoutNulls))
        case .array(let elements): .array(elements.map(\.withoutNulls))
        default: self
        }
    }
}
