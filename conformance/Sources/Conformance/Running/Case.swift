/// A requirement of a case on the server or the machine.
package enum Need: String, Sendable, CaseIterable {
    /// The case disturbs other users of the server: it compacts, raises alarms, or reads or fills the whole store.
    case `private`
    /// The case needs a newly started server with an empty store.
    case fresh
    /// The suite must have started the server, so that it can set flags, and kill or suspend the process.
    case process
    /// The cluster has exactly one member.
    case single
    /// The cluster has at least three members.
    case cluster
    /// The `openssl` command is installed.
    case openssl
}

/// A case: a documented behaviour and the steps that check it.
package struct Case: Sendable {
    /// `area/name`, as in reports, deviations and `--case`.
    package var id: String { area + "/" + name }
    package let area: String
    package let name: String
    /// The behaviour and its source.
    package let doc: String
    /// The first API level with this behaviour, and the last one; `until` is nil if the behaviour still exists.
    package let level: Level
    package let until: Level?
    package let needs: Set<Need>
    /// Additional flags for a private server.
    package let serverFlags: [String]
    /// True if a failure of the case fails the run.
    package let isRequired: Bool
    /// Time limit for the case.
    package let timeout: Duration
    /// True if the case takes long, or races against a short lease, which it can lose on a busy machine.
    package let isSlow: Bool
    /// What the case asks of the model check; nil if it does not use that check.
    var property: Property?
    let body: @Sendable (CaseContext) async throws -> Void

    package init(
        _ area: String, _ name: String, doc: String, level: Level = .v34, until: Level? = nil, needs: Set<Need> = [],
        serverFlags: [String] = [], isRequired: Bool = true, timeout: Duration = .seconds(60), isSlow: Bool = false,
        body: @escaping @Sendable (CaseContext) async throws -> Void
    ) {
        self.area = area
        self.name = name
        self.doc = doc
        self.level = level
        self.until = until
        self.needs = serverFlags.isEmpty ? needs : needs.union([.process])
        self.serverFlags = serverFlags
        self.isRequired = isRequired
        self.timeout = timeout
        self.isSlow = isSlow
        self.body = body
    }

    /// The area of the case up to release 0.5.0, if the case has moved since. Selections and deviations may still name
    /// that area.
    private var formerArea: String? { area == "guarantees" ? "kubernetes" : nil }

    /// True if the case shares the run's model check with other cases.
    package var sharesModelCheck: Bool { property != nil }

    /// The IDs that select the case: its own, its group's, and the one that it had in earlier releases.
    var allIDs: [String] {
        if sharesModelCheck { return [id, ModelCases.groupID] }
        return [id] + (formerArea.map { [$0 + "/" + name] } ?? [])
    }

    /// Returns whether `--only` and `--case` choose the case. Empty lists choose all cases.
    package func isChosen(areas: some Collection<String>, filters: [String]) -> Bool {
        guard !filters.isEmpty else { return areas.isEmpty || areas.contains(area) }
        let isInAreas = areas.isEmpty || areas.contains { $0 == area || $0 == formerArea }
        return isInAreas && filters.contains { filter in allIDs.contains { $0.contains(filter) } }
    }

    /// True if the case needs a private server.
    var needsOwnServer: Bool { !needs.isDisjoint(with: [.private, .fresh, .process]) }

    /// True if the case needs a server that the suite starts for it alone.
    var needsNewServer: Bool { !needs.isDisjoint(with: [.fresh, .process]) }
}

/// An API level, such as 3.5. A case is required from its level on.
package struct Level: Sendable, Hashable, Comparable, CustomStringConvertible {
    package let minor: Int

    /// Parses `3.5` or the beginning of a version such as `3.5.1`. Returns nil for other texts.
    package init?(_ text: String) {
        let parts = text.split(separator: ".")
        guard parts.count >= 2, parts[0] == "3", let minor = Int(parts[1]) else { return nil }
        self.minor = minor
    }

    private init(minor: Int) { self.minor = minor }

    package static let v34 = Level(minor: 4)
    package static let v35 = Level(minor: 5)
    package static let v36 = Level(minor: 6)
    package static let v37 = Level(minor: 7)

    package static func < (left: Level, right: Level) -> Bool { left.minor < right.minor }
    package var description: String { "3.\(minor)" }
}

/// The failure of a case: the server did not behave as expected.
package struct CaseFailure: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// The calls that led to the failure. They are captured here, because other tasks of the case may go on.
    let calls: [Exchange]

    package init(_ description: String) { self.init(description, calls: Transcript.current?.lastCalls ?? []) }

    init(_ description: String, calls: [Exchange]) {
        self.description = description
        self.calls = calls
    }
}

/// The reason why a case cannot run here.
package struct CaseSkip: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
