/// Transfers a change from a partial view of an object, such as a small `Codable` type, to the whole object.
enum PartialUpdate {
    /// Returns `stored` with the changes that lead from the view `before` to the view `after`.
    static func apply(from before: JSONValue, to after: JSONValue, on stored: JSONValue, path: String = "")
        throws(ObjectStoreError) -> JSONValue
    {
        if before == after { return stored }
        if before == stored { return after }

        switch (before, after, stored) {
        case (.object(let before), .object(let after), .object(var result)):
            for key in before.keys where !after.keys.contains(key) { result.removeValue(forKey: key) }

            for (key, new) in after.sorted(by: { $0.key < $1.key }) where before[key] != new {
                if let old = before[key], let whole = result[key] {
                    result[key] = try apply(from: old, to: new, on: whole, path: FieldPath.member(path, key))
                } else {
                    result[key] = new
                }
            }
            return .object(result)

        case (.array(let before), .array(var result), .array(let stored)):
            guard stored.contains(where: { $0.object != nil || $0.array != nil }) else { return after }
            guard let origins = origins(of: result, in: before, stored: stored, path: path) else {
                throw .invalid(
                    "\(path): cannot tell which elements the undeclared fields belong to. Add, remove and change "
                        + "elements in separate calls, or update the object as Unstructured")
            }

            for index in result.indices {
                guard let origin = origins[index] else { continue }
                result[index] = try apply(
                    from: before[origin], to: result[index], on: stored[origin], path: "\(path)[\(index)]")
            }
            return .array(result)

        default: return after
        }
    }

    /// The old index of each element by its new index, without the added elements. Nil if that is ambiguous.
    private static func origins(of after: [JSONValue], in before: [JSONValue], stored: [JSONValue], path: String)
        -> [Int: Int]?
    {
        // A type that sorts or filters the list, such as a `Set`, has lost the stored positions.
        guard before.elementsEqual(stored, by: mayBeView) else { return nil }

        var origins: [Int: Int] = [:]
        var removed = Array(before.indices)
        func match(where isSame: (_ old: Int, _ new: Int) -> Bool) {
            for new in after.indices where origins[new] == nil {
                guard let position = removed.firstIndex(where: { isSame($0, new) }) else { continue }
                origins[new] = removed.remove(at: position)
            }
        }

        let hasSameLength = before.count == after.count
        if hasSameLength { match { $0 == $1 && before[$0] == after[$1] } }
        match { before[$0] == after[$1] }

        let field = String(path.split(separator: ".").last ?? "")
        for key in ["name"] + (ThreeWayMerge.listKeys[field] ?? []) {
            let isIdentifying = Set(before.compactMap { $0[key] }).count == before.count
            if isIdentifying { match { before[$0][key] == after[$1][key] } }
        }

        // An element with another name may be a renamed one or a new one, so its position proves nothing.
        let nothingMoved = hasSameLength && origins.allSatisfy { $0.key == $0.value }
        if nothingMoved { match { $0 == $1 && before[$0]["name"] == after[$1]["name"] } }

        // Undeclared fields could be lost if an unmatched element was changed rather than removed, or if the view
        // cannot tell it from an element that stays.
        let hasAdded = origins.count < after.count
        for old in removed {
            let mayHaveChanged = hasAdded && before[old] != stored[old]
            let hasTwin = origins.values.contains { before[$0] == before[old] && stored[$0] != stored[old] }
            if mayHaveChanged || hasTwin { return nil }
        }
        return origins
    }

    /// False if a string or an integer that both elements have is different.
    private static func mayBeView(_ view: JSONValue, of whole: JSONValue) -> Bool {
        (view.object ?? [:]).allSatisfy { key, value in
            switch (value, whole[key] ?? .null) {
            case (.string, .string), (.integer, .integer): whole[key] == value
            default: true
            }
        }
    }
}
