import Foundation
import MartletDiagnosis
import MartletRepository
import Testing

/// Generates the reference page of the doctor's rules.
@Suite struct RuleTests {
    private static let page = URL(fileURLWithPath: Repository.path("docs/reference/doctor-rules.md"))

    private static func introduction(of scope: Rule.Scope) -> String {
        switch scope {
        case .cluster: "## Any cluster"
        case .kubernetes:
            "## A store under an API server\n\nThese rules give warnings on a host that `setup` made, and notes "
                + "elsewhere."
        case .host:
            "## A host of `setup`\n\nThese rules apply on a host that `setup`, `join` or `restore` has made, or has "
                + "begun to make."
        }
    }

    @Test("the page lists every rule; MARTLET_WRITE_DOCS=1 rewrites it")
    func referencePage() throws {
        var text = """
            # The doctor's rules

            [The doctor](../operating/console.md#the-doctor) names each finding's rule, which `--ignore` takes.
            `RuleTests` generates this page from `Rule.swift`.

            """

        for scope in Rule.Scope.allCases {
            text += "\n\(Self.introduction(of: scope))\n\n| rule | finding |\n|---|---|\n"
            for rule in Rule.allCases where rule.scope == scope { text += "| `\(rule.rawValue)` | \(rule.summary) |\n" }
        }

        if ProcessInfo.processInfo.environment["MARTLET_WRITE_DOCS"] == "1" {
            try text.write(to: Self.page, atomically: true, encoding: .utf8)
        }
        #expect(try String(contentsOf: Self.page, encoding: .utf8) == text)
    }
}
