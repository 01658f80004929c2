import CMartletCurl
import Glibc
import MartletDataTransfer
import MartletPrimitives

/// Sends requests to S3 and to its token service with libcurl, and repeats those that may succeed later.
final class HTTPSession {
    /// The pauses between attempts. They outlast the short refusals of a bucket that is busy.
    private static let retryMilliseconds = [250, 500, 1000, 2000]
    private static let retryAfterSecondsMax = 30
    /// While the member stops, each request still gets this time: for the last changes, or to abort an upload.
    private static let grace = Duration.seconds(2)

    struct Request {
        var method: String
        /// Its query parameters must be sorted and escaped, and each must have `=`. Older versions of libcurl sign the
        /// URL without normalizing it.
        var url: String
        var headers: [String] = []
        var body: [UInt8] = []
        var caFile = ""
        var stallSeconds = 30
        /// Nil for a request without a signature.
        var signing: (region: String, key: S3Key)?
    }

    /// A response, which libcurl's callbacks fill.
    final class Response {
        fileprivate static let bytesMax = 16 << 20
        private static let entities: [Substring: String] = [
            "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'",
        ]
        /// Errors with a status below 500 after which Amazon advises to try again.
        private static let retryableCodes = [
            "RequestTimeout", "OperationAborted", "BadDigest", "IDPCommunicationError",
        ]

        /// The errors of MinIO and Ceph for a bucket without room. Others have the status 507.
        private static let fullCodes = ["XMinioAdminBucketQuotaExceeded", "QuotaExceeded"]

        fileprivate(set) var body: [UInt8] = []
        /// The header values, by their names in lower case.
        fileprivate(set) var headers: [String: String] = [:]
        /// The HTTP status; 0 if no complete response arrived.
        fileprivate(set) var status = 0
        fileprivate var failure = ""
        fileprivate var request = ""
        fileprivate var isCancelled: () -> Bool = { false }

        /// The code of S3's error; nil for a success. The end of an upload can fail after the status 200 was sent.
        var code: String? {
            (200..<300).contains(status) && !request.hasPrefix("POST") ? nil : texts(of: "Code").first
        }

        private var isSuccess: Bool { (200..<300).contains(status) && code == nil }

        fileprivate var isRetryable: Bool {
            if isSuccess { return false }

            let isRejected = (300..<500).contains(status)
            let isTimeoutOrThrottled = [408, 429].contains(status)
            return !isRejected || isTimeoutOrThrottled || Self.retryableCodes.contains(code ?? "")
        }

        /// Throws unless the request has succeeded.
        @discardableResult
        func checked() throws -> Response {
            if isSuccess { return self }

            var reasons = status == 0 ? [failure] : ["status \(status)"] + texts(of: "Code") + texts(of: "Message")
            if [301, 307, 400].contains(status),
                let region = headers["x-amz-bucket-region"] ?? texts(of: "Region").first
            {
                reasons.append("the bucket's region is \(region)")
            }

            let text = "\(request): \(reasons.joined(separator: ": "))"
            if status == 507 || Self.fullCodes.contains(code ?? "") { throw LocationFull(description: text) }
            throw TransferError(text)
        }

        /// The texts of the XML elements with this name.
        func texts(of element: String) -> [String] {
            let opening = Array("\(element)>".utf8)
            return body.split(separator: UInt8(ascii: "<")).filter { $0.starts(with: opening) }.map {
                Self.unescaped(String(decoding: $0.dropFirst(opening.count), as: UTF8.self))
            }
        }

        private static func unescaped(_ text: String) -> String {
            let parts = text.split(atByte: "&", omittingEmptySubsequences: false)
            var result = String(parts[0])
            for part in parts.dropFirst() {
                let name = part.prefix(beforeByte: ";")
                let number = name.hasPrefix("#x") ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst())
                let scalar = number.flatMap { Unicode.Scalar($0) }
                result += entities[name] ?? scalar.map { String($0) } ?? "&\(name);"
                result += Substring(part.utf8.dropFirst(name.utf8.count + 1))
            }
            return result
        }

        fileprivate static func at(_ context: UnsafeMutableRawPointer?) -> Response {
            Unmanaged.fromOpaque(context!).takeUnretainedValue()
        }
    }

    private let session: UnsafeMutableRawPointer
    private let pause: BackupPause

    init(pause: @escaping BackupPause) throws {
        guard let session = martlet_curl_open() else {
            throw TransferError("backups in S3 need libcurl.so.4, version 7.87 or later (Debian: libcurl4)")
        }
        self.session = session
        self.pause = pause
    }

    deinit { martlet_curl_close(session) }

    /// Returns the response to the last attempt, which may be a failure.
    func send(_ request: Request) -> Response {
        var pauses = Self.retryMilliseconds[...]
        while true {
            let response = perform(request)
            guard response.isRetryable, let milliseconds = pauses.popFirst() else { return response }

            let retryAfterSeconds = response.headers["retry-after"].flatMap { UInt16($0) }.map { Int($0) } ?? 0
            if pause(max(milliseconds, min(retryAfterSeconds, Self.retryAfterSecondsMax) * 1000)) { return response }
        }
    }

    /// Escapes all but the unreserved characters of RFC 3986, as a signature requires.
    static func escaped(_ text: String) -> String {
        text.utf8.map { byte in
            let character = Character(Unicode.Scalar(byte))
            let isAlphanumeric = character.isASCII && (character.isLetter || character.isNumber)
            let isPlain = isAlphanumeric || "-._~".utf8.contains(byte)
            return isPlain ? String(character) : "%" + byte.hex(width: 2).uppercased()
        }.joined()
    }

    private func perform(_ asked: Request) -> Response {
        var strings: [UnsafeMutablePointer<CChar>?] = []
        defer { for string in strings { free(string) } }
        func copy(_ text: String) -> UnsafePointer<CChar>? {
            strings.append(strdup(text))
            return UnsafePointer(strings[strings.count - 1])
        }

        let response = Response()
        response.request = "\(asked.method) \(asked.url)"
        let grace = ContinuousClock.now + Self.grace
        response.isCancelled = { [pause] in pause(0) && ContinuousClock.now > grace }

        var request = martlet_curl_request()
        request.method = copy(asked.method)
        request.url = copy(asked.url)
        request.headers = copy(asked.headers.joined(separator: "\n"))
        request.ca_file = copy(asked.caFile)
        request.stall_seconds = asked.stallSeconds
        if let signing = asked.signing {
            request.signing = copy("aws:amz:\(signing.region):s3")
            request.key_id = copy(signing.key.id)
            request.secret = copy(signing.key.secret)
        }

        request.context = Unmanaged.passUnretained(response).toOpaque()
        request.is_cancelled = { Response.at($0).isCancelled() }
        request.on_header = { bytes, _, count, context in
            let line = String(decoding: UnsafeRawBufferPointer(start: bytes, count: count), as: UTF8.self)
            let parts = line.split(separator: ":", maxSplits: 1)
            if parts.count == 2 { Response.at(context).headers[parts[0].lowercased()] = parts[1].trimmed }
            return count
        }
        request.on_body = { bytes, _, count, context in
            Response.at(context).body.append(contentsOf: UnsafeRawBufferPointer(start: bytes, count: count))
            return Response.at(context).body.count <= Response.bytesMax ? count : 0
        }

        withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(MARTLET_CURL_ERROR_CAPACITY)) { error in
            asked.body.withUnsafeBytes { body in
                request.body = body.baseAddress
                request.body_bytes = body.count
                response.status = martlet_curl_perform(session, &request, error.baseAddress)
            }
            response.failure = String(cString: error.baseAddress!)
        }
        return response
    }
}
