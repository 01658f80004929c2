package import IOInterfaces
package import Primitives

/// The state of a log that can be opened.
package struct WALExamination {
    package let metadata: WALMetadata
    package let lastIndex: LogIndex
    /// The term of the entry at the given index, if the log knows it.
    package let term: Term?
    /// The number of entries after the given index.
    package let entryCount: Int
    /// The size of the torn tail that opening the log would remove.
    package let tornBytes: Int
}

extension WriteAheadLog {
    /// Makes the checks of `open` and throws its errors, but changes no file.
    package static func examine(
        in directory: String, _ fileSystem: any FileSystem, after index: LogIndex
    ) throws(WALError) -> WALExamination {
        guard try exists(in: directory, fileSystem) else {
            throw WALError(.notFound, "the directory holds no log", file: directory)
        }
        var recovery = Recovery(directory, fileSystem, after: index, options: WALOptions())
        do throws(Recovery.Failure) { return try recovery.examine(expecting: nil) } catch {
            switch error {
            case .refused(let error): throw error
            case .io(let error): throw WALError(.failed, "the log can not be read", file: directory, cause: error)
            }
        }
    }
}
