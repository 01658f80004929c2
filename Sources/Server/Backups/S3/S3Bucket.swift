import CMartletOpenSSL
import MartletDataTransfer
import MartletPrimitives
import MartletTransportSecurity

/// Backups in a bucket of an S3 server. A backup is uploaded in parts while it is made, so it needs no local disk.
/// Source: the API reference of Amazon S3.
struct S3Bucket: BackupLocation {
    static let scheme = "s3://"
    /// S3 accepts up to 10,000 parts of at least 5 MiB. Some servers require parts of equal size.
    private static let partBytes = 8 << 20
    /// S3 may take minutes to join the parts, and sends only a blank now and then.
    private static let completionSeconds = 1800

    private let settings: LocationSettings
    private let pause: BackupPause
    private let readers = ParallelReaders()
    private let session: HTTPSession
    private let credentials: S3Credentials
    private let bucketURL: String
    /// The prefix of the objects' names. It is empty or ends with a slash.
    private let keyPrefix: String

    init(_ settings: LocationSettings, pause: @escaping BackupPause) throws {
        let parts = settings.address.dropFirst(Self.scheme.count).split(atByte: "/").map { String($0) }
        let isPlain = parts.allSatisfy { HTTPSession.escaped($0) == $0 && $0 != "." && $0 != ".." }
        guard let bucket = parts.first, isPlain else {
            throw TransferError("the backup location must be s3://BUCKET/PREFIX with letters, digits and -._~")
        }

        var endpoint = settings.s3Endpoint.isEmpty ? settings.amazonURL(of: "s3") : settings.s3Endpoint
        guard let transport = ["https://", "http://"].first(where: { endpoint.hasPrefix($0) }) else {
            throw TransferError("--backup-s3-endpoint must begin with https:// or http://")
        }
        if endpoint.hasSuffix("/") { endpoint.removeLast() }
        bucketURL =
            settings.s3UsesVirtualHost
            ? "\(transport)\(bucket).\(endpoint.dropFirst(transport.count))" : "\(endpoint)/\(bucket)"

        keyPrefix = parts.dropFirst().map { $0 + "/" }.joined()
        self.settings = settings
        self.pause = pause
        credentials = try S3Credentials(settings)
        session = try HTTPSession(pause: pause)
    }

    func names() throws -> [String] { try entries(withPrefix: "", after: "").map(\.text) }

    func entries(named names: [String]) throws -> [LocationEntry] {
        try names.flatMap { name in try entries(withPrefix: name, after: "").filter { $0.text == name } }
    }

    func entries(withPrefix prefix: String, after start: String) throws -> [LocationEntry] {
        // A bucket may contain many other objects. Only the server writes backups there, and always with this prefix.
        let prefix = prefix.isEmpty ? "martlet-" : prefix
        let root = bucketURL + (settings.s3UsesVirtualHost ? "/" : "")
        let all = "list-type=2&prefix=" + HTTPSession.escaped(keyPrefix + prefix)
        func query(after key: String) -> String { "\(all)&start-after=\(HTTPSession.escaped(key))" }

        var found: [LocationEntry] = []
        var asked = [start.isEmpty ? all : query(after: keyPrefix + start)]
        while true {
            let page = try send("GET", "\(root)?\(asked[asked.count - 1])").checked()
            let keys = page.texts(of: "Key")
            let sizes = page.texts(of: "Size")
            for (position, key) in keys.enumerated() {
                let text = String(key.dropFirst(keyPrefix.count))
                guard text.hasPrefix(prefix), text > start else { continue }
                found.append(
                    LocationEntry(text: text, sizeBytes: sizes.count == keys.count ? Int(sizes[position]) : nil))
            }

            let token = page.texts(of: "NextContinuationToken").first ?? ""
            if token.isEmpty, page.texts(of: "IsTruncated") != ["true"] { return found }

            // Amazon's tokens often have a plus, which libcurl 8.14.1 and 8.18.0 sign wrongly. So only a page without
            // keys needs its token.
            let next = keys.last.map(query(after:)) ?? "continuation-token=\(HTTPSession.escaped(token))&\(all)"
            // An incomplete listing would pass an old backup off as the newest.
            let canContinue = !keys.isEmpty || !token.isEmpty
            guard canContinue, !asked.contains(next) else {
                throw TransferError("\(root): the server does not continue its list of objects")
            }
            asked.append(next)
        }
    }

    func readStarts(of names: [String], bytes count: Int) -> [String: Bytes] {
        readers.read(names, bytes: count) { try S3Bucket(settings, pause: pause) }
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        var unsent = [UInt8]()
        var isAtEnd = false
        func nextPart() throws -> [UInt8] {
            while !isAtEnd, unsent.count <= Self.partBytes {
                if let chunk = try next() { unsent += chunk.array } else { isAtEnd = true }
            }
            defer { unsent.removeFirst(min(unsent.count, Self.partBytes)) }
            return Array(unsent.prefix(Self.partBytes))
        }

        var part = try nextPart()
        if unsent.isEmpty {
            try send("PUT", url(name), body: part).checked()
            return
        }

        guard let id = try send("POST", url(name) + "?uploads=").checked().texts(of: "UploadId").first else {
            throw TransferError("\(url(name)): the server has not begun an upload")
        }
        let upload = "uploadId=" + HTTPSession.escaped(id)

        var parts: [String] = []
        // False when the server may still be joining the parts.
        var isFailureCertain = true
        do {
            while !part.isEmpty {
                let number = parts.count + 1
                let response = try send("PUT", "\(url(name))?partNumber=\(number)&\(upload)", body: part).checked()
                let tag = response.headers["etag"] ?? ""
                parts.append("<Part><PartNumber>\(number)</PartNumber><ETag>\(tag)</ETag></Part>")
                part = try nextPart()
            }

            let list = Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
            let response = try send("POST", "\(url(name))?\(upload)", body: list, stallSeconds: Self.completionSeconds)
            isFailureCertain = response.status != 0
            // A retry gets NoSuchUpload if the first attempt has succeeded. The read-back shows whether it has.
            if response.code != "NoSuchUpload" { try response.checked() }
        } catch {
            if isFailureCertain { _ = try? send("DELETE", "\(url(name))?\(upload)") }
            throw error
        }
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        let response = try send("GET", url(name), headers: ["range: bytes=\(range.lowerBound)-\(range.upperBound - 1)"])
        if response.status == 416 { return Bytes() }

        // A server may ignore the range, and send the whole object.
        let isWholeObject = try response.checked().status == 200 && response.headers["content-range"] == nil
        let start = isWholeObject ? range.lowerBound : 0
        return Bytes(Array(response.body.dropFirst(start).prefix(range.count)))
    }

    func remove(_ name: String) throws {
        let response = try send("DELETE", url(name))
        if response.code != "NoSuchKey" { try response.checked() }
    }

    private func url(_ name: String) -> String { "\(bucketURL)/\(keyPrefix)\(name)" }

    /// Sends a signed request. The response may be a failure.
    private func send(
        _ method: String, _ url: String, headers: [String] = [], body: [UInt8] = [], stallSeconds: Int = 30
    ) throws -> HTTPSession.Response {
        var headers = headers + ["x-amz-content-sha256: " + body.withUnsafeBytes(Digest.sha256).hex()]
        headers.append("content-type: application/octet-stream")
        // A bucket with Object Lock refuses data without a checksum, and this is the one that all servers know.
        if method == "PUT", let sum = Self.md5(body) { headers.append("content-md5: " + sum) }

        func attempt() throws -> HTTPSession.Response {
            let key = try credentials.key(using: session)
            return session.send(
                HTTPSession.Request(
                    method: method, url: url,
                    headers: headers + (key.token.map { ["x-amz-security-token: " + $0] } ?? []),
                    body: body, caFile: settings.s3CAFile, stallSeconds: stallSeconds, signing: (settings.s3Region, key)
                ))
        }

        let response = try attempt()
        let isKeyRejected = ["ExpiredToken", "InvalidToken", "InvalidAccessKeyId"].contains(response.code ?? "")
        return isKeyRejected && credentials.forgetTemporary() ? try attempt() : response
    }

    /// Nil if OpenSSL is configured without MD5.
    private static func md5(_ bytes: [UInt8]) -> String? {
        var sum = [UInt8](repeating: 0, count: 16)
        guard EVP_Digest(bytes, bytes.count, &sum, nil, EVP_md5(), nil) == 1 else { return nil }
        return String(decoding: Base64.standard.encode(sum), as: UTF8.self)
    }
}
