import DataTransfer
import Primitives

/// Backups in a bucket of an S3 server. A backup is uploaded in parts while it is made, so it needs no local disk.
struct S3Bucket: BackupDestination {
    static let scheme = "s3://"
    /// S3 accepts up to 10,000 parts of at least 5 MiB. Some servers require parts of equal size.
    private static let partBytes = 8 << 20

    private let session: S3Session
    private let bucketURL: String
    /// The prefix of the objects' names. It is empty or ends with a slash.
    private let folder: String

    init(_ settings: BackupSettings, stop: Latch) throws(ConfigurationError) {
        let parts = settings.destination.dropFirst(Self.scheme.count).split(separator: "/").map(String.init)
        guard let bucket = parts.first, parts.allSatisfy({ Self.escaped($0) == $0 && $0 != "." && $0 != ".." }) else {
            throw ConfigurationError("--backup-to takes s3://BUCKET/PREFIX with letters, digits and -._~")
        }
        let endpoint =
            settings.s3Endpoint.isEmpty ? "https://s3.\(settings.s3Region).amazonaws.com" : settings.s3Endpoint
        guard endpoint.hasPrefix("https://") || endpoint.hasPrefix("http://") else {
            throw ConfigurationError("--backup-s3-endpoint must begin with https:// or http://")
        }
        session = try S3Session(settings, stop: stop)
        bucketURL = endpoint + (endpoint.hasSuffix("/") ? "" : "/") + bucket
        folder = parts.dropFirst().map { $0 + "/" }.joined()
    }

    func names(prefix: String) throws -> [String] {
        var names: [String] = []
        var continuation = ""
        while true {
            let page = try session.send(
                "GET", "\(bucketURL)?\(continuation)list-type=2&prefix=\(Self.escaped(folder + prefix))")
            names += page.texts(of: "Key").map { String($0.dropFirst(folder.count)) }
            guard let token = page.texts(of: "NextContinuationToken").first, !token.isEmpty else { return names }
            continuation = "continuation-token=\(Self.escaped(token))&"
        }
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        guard let id = try session.send("POST", url(name) + "?uploads=").texts(of: "UploadId").first else {
            throw TransferError("\(url(name)): the server has not begun an upload")
        }
        let upload = "uploadId=" + Self.escaped(id)
        var parts: [String] = []
        var unsent: [UInt8] = []
        func sendPart() throws {
            let (number, body) = (parts.count + 1, Array(unsent.prefix(Self.partBytes)))
            let answer = try session.send("PUT", "\(url(name))?partNumber=\(number)&\(upload)", body: body)
            parts.append("<Part><PartNumber>\(number)</PartNumber><ETag>\(answer.entityTag)</ETag></Part>")
            unsent.removeFirst(body.count)
        }
        do {
            while let chunk = try next() {
                unsent += chunk.array
                while unsent.count > Self.partBytes { try sendPart() }
            }
            try sendPart()
            let list = "<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>"
            try session.send("POST", "\(url(name))?\(upload)", body: Array(list.utf8))
        } catch {
            _ = try? session.send("DELETE", "\(url(name))?\(upload)")
            throw error
        }
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        let header = "range: bytes=\(range.lowerBound)-\(range.upperBound - 1)"
        return Bytes(try session.send("GET", url(name), headers: [header]).body)
    }

    func remove(_ name: String) throws { try session.send("DELETE", url(name)) }

    private func url(_ name: String) -> String { "\(bucketURL)/\(folder)\(name)" }

    /// Escapes all but the unreserved characters of RFC 3986, as a signature requires.
    private static func escaped(_ text: String) -> String {
        text.utf8.map { byte in
            let character = Character(Unicode.Scalar(byte))
            let isPlain = character.isASCII && (character.isLetter || character.isNumber) || "-._~".utf8.contains(byte)
            return isPlain ? String(character) : "%" + byte.hex(width: 2).uppercased()
        }.joined()
    }
}
