import FoundationEssentials

/// The accepted differences from the documented behaviour.
///
/// File format (YAML): a map from the name of a server to a list of `{case: ID, reason: TEXT, failure: TEXT}`. An ID
/// may end in `*`. With `failure` a deviation covers only failures whose message contains that text.
package struct Deviations: Sendable {
    private struct Entry {
        let id: String
        let reason: String
        let failure: String?

        func covers(_ other: String) -> Bool {
            id.hasSuffix("*") ? other.hasPrefix(id.dropLast()) : other == id
        }

        func covers(message: String) -> Bool {
            guard let failure else { return true }

            // Up to release 0.7.0, the messages called a response an answer. Files from that time still match.
            let reworded = failure.replacing("an answer", with: "a response").replacing("answer", with: "response")
            return message.contains(failure) || message.contains(reworded)
        }

        /// Returns whether `failure` quotes a message that the model check has replaced.
        func quotes(_ earlierMessage: String) -> Bool {
            let words = (failure ?? "").filter(\.isLetter).replacing("answer", with: "response")
            return !words.isEmpty && earlierMessage.filter(\.isLetter).contains(words)
        }
    }

    private var entries: [Entry] = []

    /// No deviations.
    package init() {}

    /// Reads the deviations of `server`. Throws `SuiteError` if the file or the server's entry is missing.
    package init(file: String, server: String) throws {
        guard let text = try? String(contentsOfFile: file, encoding: .utf8) else {
            throw SuiteError("\(file) cannot be read")
        }
        try self.init(yaml: text, file: file, server: server)
    }

    package init(yaml text: String, file: String, server: String) throws {
        let root = try Value(yaml: text, file: file)
        guard let list = root[server] else { throw SuiteError("\(file): there is no entry for the server \(server)") }

        entries = try (list.list ?? []).map { entry in
            guard let id = entry["case"]?.text, let reason = entry["reason"]?.text else {
                throw SuiteError("\(file): \(server): a deviation needs case and reason")
            }
            return Entry(id: id, reason: reason, failure: entry["failure"]?.text)
        }
    }

    /// The reason why the case may fail; nil if it must pass.
    package subscript(id: String) -> String? { entries.first { $0.covers(id) }?.reason }

    /// The reason why the case may fail with this message, under any name that it or its check has had.
    func reason(for item: Case, failure: String) -> String? {
        let ids = item.allIDs + (item.property?.earlierCases ?? []).map { item.area + "/" + $0 }
        if let reason = ids.compactMap({ self.reason($0, failure: failure) }).first { return reason }

        let earlierMessages = item.property?.earlierMessages ?? []
        return entries.first { entry in
            ids.contains { entry.covers($0) } && earlierMessages.contains(where: entry.quotes)
        }?.reason
    }

    /// The reason why the case may fail with this message; nil if it may not.
    package func reason(_ id: String, failure: String) -> String? {
        entries.first { $0.covers(id) && $0.covers(message: failure) }?.reason
    }
}
