package import RemoteStore

/// Converts the library's errors about manifests into errors with exit codes.
extension CommandError {
    package init(_ error: ManifestError) {
        switch error.code {
        case .unreadable: self.init(.io, error.description)
        case .invalid: self.init(.invalidInput, error.description)
        case .refused: self.init(.failure, error.description)
        }
    }
}

extension Manifests {
    /// Reads the values of `-f`, of which `-` is standard input.
    package static func read(_ paths: [String]) throws(CommandError) -> Manifests {
        guard !paths.isEmpty else { throw .badArguments("name the manifests with -f FILE, -f DIRECTORY or -f -") }
        do { return try Manifests(paths: paths, standardInput: { StandardInput.readAll() }) } catch {
            throw CommandError(error)
        }
    }
}

extension KindResolver {
    /// Parses the value of `--resource`.
    package static func resource(flag: String?) throws(CommandError) -> Resource? {
        guard let flag else { return nil }
        guard let resource = parse(flag) else {
            throw .badArguments("--resource takes PLURAL[.GROUP][:cluster], got \"\(flag)\"")
        }
        return resource
    }
}
