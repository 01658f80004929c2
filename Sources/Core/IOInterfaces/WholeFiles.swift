package import MartletPrimitives

extension File {
    /// Reads `count` bytes, or fewer at the end of the file.
    package func read(count: Int, at offset: Int) throws(IOError) -> Bytes {
        var readCount = 0
        let bytes = try Bytes(count: count) { buffer throws(IOError) in readCount = try read(into: buffer, at: offset) }
        return readCount == count ? bytes : Bytes(Array(bytes.array[..<readCount]))
    }
}

extension FileSystem {
    package func contents(_ path: String) throws(IOError) -> Bytes {
        let file = try open(path, .readOnly)
        return try file.read(count: try file.size(), at: 0)
    }

    /// Writes a new file, and makes it and its name durable. `next` returns the chunks, and then nil.
    package func create(_ path: String, chunks next: () throws -> Bytes?) throws {
        let file = try open(path, .createExclusive)
        var offset = 0
        while let chunk = try next() {
            try chunk.withUnsafeBytes { try file.write($0, at: offset) }
            offset += chunk.count
        }

        try file.syncData()
        try file.close()
        try syncDirectory(parentDirectory(of: path))
    }

    package func create(_ path: String, _ contents: Bytes) throws {
        var rest: Bytes? = contents
        try create(path) { rest.take() }
    }

    /// Replaces or creates a file atomically and durably. A crash leaves the old contents or the new ones.
    ///
    /// - Parameters:
    ///   - suffix: names the temporary file. It must differ between processes that may write at the same time.
    ///   - prepare: changes the temporary file's attributes.
    package func replace(
        _ path: String, with contents: Bytes, suffix: String = ".part",
        prepare: (any File) throws(IOError) -> Void = { _ in }
    ) throws(IOError) {
        let part: String = path + suffix
        try? remove(part)

        do throws(IOError) {
            let file = try open(part, .createExclusive)
            try prepare(file)
            try contents.withUnsafeBytes { (bytes) throws(IOError) in try file.write(bytes, at: 0) }
            try file.syncData()
            try file.close()
            try rename(part, to: path)
        } catch {
            try? remove(part)
            throw error
        }

        try syncDirectory(parentDirectory(of: path))
    }
}
