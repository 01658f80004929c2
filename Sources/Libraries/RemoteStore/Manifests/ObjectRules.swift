import MartletPrimitives

/// The rules for metadata. Source: Kubernetes' API.
enum ObjectRules {
    private static let nameBytesMax = 253
    private static let labelBytesMax = 63

    static func problems(of manifest: ManifestObject) -> [String] {
        let object = manifest.object
        var problems: [String] = []
        func report(_ field: String, _ message: String) { problems.append(manifest.problem(field, message)) }

        for field in ["apiVersion", "kind"] {
            if (object[field]?.string ?? "").isEmpty { report(field, "must be given, as a string") }
        }
        if object.apiVersion.split(atByte: "/", omittingEmptySubsequences: false).count > 2 {
            report("apiVersion", "must be VERSION or GROUP/VERSION")
        }

        // The group and the kind become part of the object's key.
        for (field, text, marks) in [("apiVersion", object.apiVersion, "-./"), ("kind", object.kind, "-")] {
            if text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || marks.contains($0)) }) { continue }
            report(field, "\"\(text)\" may contain only ASCII letters, digits and \(marks)")
        }

        guard let metadata = object["metadata"]?.object else {
            report("metadata", "must be given, with the object's name")
            return problems
        }

        let isRBAC = Resource.group(ofAPIVersion: object.apiVersion) == "rbac.authorization.k8s.io"
        if let reason = reasonAgainst(name: metadata["name"], isFreeText: isRBAC) { report("metadata.name", reason) }
        if let namespace = metadata["namespace"], let reason = reasonAgainst(name: namespace) {
            report("metadata.namespace", reason)
        }

        for (field, isLabel) in [("labels", true), ("annotations", false)] {
            guard let value = metadata[field], value != .null else { continue }
            guard let entries = value.object else {
                report("metadata.\(field)", "must be a mapping of strings")
                continue
            }
            for (key, value) in entries.sortedMembers where value != .null {
                guard let text = value.string else {
                    report("metadata.\(field).\(key)", "must be a string: put it in quotes")
                    continue
                }
                if isLabel, !isLabelValue(text) {
                    // In a Secret, this may be a password that is indented wrongly.
                    let shown = SecretMask.mayBeSecret(object) ? "the value" : "\"\(text)\""
                    report(
                        "metadata.\(field).\(key)", "\(shown) is not a label value (up to 63 letters, digits, - _ .)"
                    )
                }
            }
        }

        if let version = metadata["resourceVersion"], ResourceVersion(version.string ?? "") == nil {
            report("metadata.resourceVersion", "must be a whole number in quotes")
        }
        return problems
    }

    private static func reasonAgainst(name: JSONValue?, isFreeText: Bool = false) -> String? {
        guard let name, name != .null else { return "must be given" }
        guard let text = name.string else { return "must be a string: put it in quotes" }
        if text.isEmpty { return "must not be empty" }
        if text.utf8.count > nameBytesMax { return "is longer than \(nameBytesMax) bytes" }

        // Only characters that cannot be part of a key are rejected. RBAC names may also have blanks and accents.
        let hasValidBytes = text.utf8.allSatisfy { byte in
            let isPrintable = byte > 0x20 && byte < 0x7f || isFreeText && (byte == 0x20 || byte > 0x7f)
            return isPrintable && byte != UInt8(ascii: "/") && byte != UInt8(ascii: "%")
        }
        return hasValidBytes && text != "." && text != ".." ? nil : "\"\(text)\" cannot be part of a key"
    }

    private static func isLabelValue(_ text: String) -> Bool {
        if text.isEmpty { return true }
        let hasValidCharacters = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
        guard let first = text.first, let last = text.last else { return true }
        return text.utf8.count <= labelBytesMax && hasValidCharacters && !"-_.".contains(first) && !"-_.".contains(last)
    }
}
