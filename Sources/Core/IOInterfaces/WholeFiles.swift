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
}
