/// The cases that check random histories against a model: one for each `Property`, and one across crashes.
enum ModelCases {
    /// `--case` and deviations accept this name for the cases of all properties.
    static let groupID = "kubernetes/model"

    /// The user chooses the duration, and a round limits each of its own waits.
    private static let noTimeout = Duration.seconds(365 * 24 * 3600)

    static let all: [Case] = Property.allCases.map(makeCase) + [acrossCrashes]

    private static func makeCase(_ property: Property) -> Case {
        var item = Case("kubernetes", property.rawValue, doc: property.doc, timeout: noTimeout) { context in
            try await context.model.judge(property, context)
        }
        item.property = property
        return item
    }

    private static let acrossCrashes = Case(
        "guarantees", "history-across-crashes",
        doc: "A random history fits the model, although a member is killed in its course [api_guarantees, durability]",
        needs: [.process], timeout: noTimeout, isSlow: true
    ) { context in
        guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
        let restart: Round.Restart = {
            await server.end(isKilled: true)
            try await server.start()
        }

        let run = ModelRun(context.model.options, restart: restart)
        for property in Property.allCases { try await run.judge(property, context) }
    }
}
