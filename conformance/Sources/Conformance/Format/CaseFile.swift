import FoundationEssentials

/// Reads case files.
///
/// File format (YAML): a map with `area` and `cases`, and defaults for all its cases (`level`, `needs`, `doc`). A case
/// is a map:
/// - `name`: a few words joined by hyphens; area and name together identify the case;
/// - `doc`: the behaviour that is checked, followed by its source after a dash or in brackets;
/// - `level`, `until`: the first and the last API level that the case applies to;
/// - `needs`, `flags`, `required`, `slow`, `timeout` (seconds): see `Case`;
/// - `vars`: variables; `rows`: a list of maps of variables, each of which makes a case of its own (`row` names it);
/// - `steps`: see `Step`.
enum CaseFile {
    /// All cases of the files under `directory`, in the order of file names.
    static func load(directory: String) throws -> [Case] {
        guard let files = try? FileManager.default.subpathsOfDirectory(atPath: directory) else {
            throw SuiteError("there is no directory \(directory)")
        }

        let paths = files.filter { $0.hasSuffix(".yaml") }.sorted().map { directory + "/" + $0 }
        if paths.isEmpty { throw SuiteError("there are no case files under \(directory)") }
        return try paths.flatMap { path in
            try parse(try String(contentsOfFile: path, encoding: .utf8), file: path)
        }
    }

    /// The cases of one file's text.
    static func parse(_ text: String, file: String) throws -> [Case] {
        let root = try Value(yaml: text, file: file)
        guard let area = root["area"]?.text, let items = root["cases"]?.list else {
            throw SuiteError("\(file): needs area and cases")
        }
        try check(root, ["area", "cases", "level", "needs", "doc", "flags", "vars"], file)

        let fileVariables = try variables(root["vars"], "\(file): vars")
        return try items.flatMap { item -> [Case] in
            guard let name = item["name"]?.text else { throw SuiteError("\(file): a case without a name") }
            let location = "\(file): \(name)"
            try check(
                item,
                [
                    "name", "doc", "level", "until", "needs", "flags", "required", "slow", "timeout", "vars", "rows",
                    "steps",
                ],
                location)

            let known = fileVariables.merging(try variables(item["vars"], location)) { _, new in new }
            guard let rows = item["rows"] else { return [try make(item, root, area, name, known, location)] }
            guard let rows = rows.list else { throw SuiteError("\(location): rows is a list") }

            return try rows.enumerated().map { index, row in
                let values = known.merging(try variables(row, location)) { _, new in new }
                let label = values["row"]?.text ?? String(index + 1)
                return try make(item, root, area, "\(name)[\(label)]", values, location)
            }
        }
    }

    private static func make(
        _ item: Value, _ root: Value, _ area: String, _ name: String, _ variables: [String: Value], _ location: String
    ) throws -> Case {
        func inherited(_ field: String) -> Value? { item[field] ?? root[field] }
        guard let doc = inherited("doc")?.text else { throw SuiteError("\(location): needs doc") }
        guard let steps = item["steps"]?.list else { throw SuiteError("\(location): needs steps") }
        let parsed = try steps.enumerated().map { index, step in
            try Step(step, location: "\(location): step \(index + 1)")
        }

        let scope = Scope(prefix: "", variables: variables)
        var fields = FieldCheck(scope)
        try fields.check(parsed)

        // A row may set the level, the needs and the documentation of its own case.
        let level = try self.level(variables["level"] ?? inherited("level"), location)
        let until = try self.level(variables["until"] ?? inherited("until"), location)
        return Case(
            area, name, doc: try scope.evaluate(doc).text ?? doc, level: level ?? .v34, until: until,
            needs: try needs(variables["needs"] ?? inherited("needs"), location),
            serverFlags: (inherited("flags")?.list ?? []).compactMap(\.text),
            isRequired: inherited("required")?.bool ?? true,
            timeout: .seconds(Int64(inherited("timeout")?.integer ?? 60)), isSlow: item["slow"]?.bool ?? false
        ) { context in
            try await StepRunner(context, variables: variables).run(parsed)
        }
    }

    private static func level(_ value: Value?, _ location: String) throws -> Level? {
        guard let text = value?.text else { return nil }
        guard let level = Level(text) else { throw SuiteError("\(location): \(text) is not an API level") }
        return level
    }

    private static func needs(_ value: Value?, _ location: String) throws -> Set<Need> {
        let names = value?.list?.compactMap(\.text) ?? value?.text.map { [$0] } ?? []
        return Set(
            try names.map { name in
                guard let need = Need(rawValue: name) else { throw SuiteError("\(location): there is no need \(name)") }
                return need
            })
    }

    private static func variables(_ value: Value?, _ location: String) throws -> [String: Value] {
        guard let value else { return [:] }
        guard let fields = value.fields else { throw SuiteError("\(location): variables are a map") }
        return Dictionary(fields.map { ($0.name, $0.value) }) { _, new in new }
    }

    /// Throws if the map `value` has a field other than `names`. The released format allows `vars` everywhere.
    static func check(_ value: Value, _ names: Set<String>, _ location: String) throws {
        for field in value.fields ?? [] where !names.contains(field.name) && field.name != "vars" {
            throw SuiteError("\(location): \(field.name) is not known here")
        }
    }
}
