import CCurl
import DataTransfer
import Glibc
import Primitives
import TransportSecurity

/// Sends requests to an S3 server. libcurl signs them. Owner: the backup thread.
final class S3Session {
    private static let attemptsMax = 3
    private static let retryMilliseconds = 500

    /// An answer, which libcurl's callbacks fill.
    final class Answer {
        fileprivate static let bytesMax = 16 << 20

        fileprivate(set) var body: [UInt8] = []
        fileprivate(set) var entityTag = ""
        fileprivate var status = 0
        fileprivate var failure = ""
        fileprivate var isCancelled: () -> Bool = { false }

        /// The texts of the XML elements with this name.
        func texts(of element: String) -> [String] {
            let opening = Array("\(element)>".utf8)
            return body.split(separator: UInt8(ascii: "<")).filter { $0.starts(with: opening) }.map {
                String(decoding: $0.dropFirst(opening.count), as: UTF8.self)
            }
        }

        fileprivate static func at(_ context: UnsafeMutableRawPointer?) -> Answer {
            Unmanaged.fromOpaque(context!).takeUnretainedValue()
        }
    }

    private let session: UnsafeMutableRawPointer
    private let settings: BackupSettings
    private let key: (id: String, secret: String, token: String?)
    private let stop: Latch

    /// - Parameter stop: Cancels requests when it opens.
    init(_ settings: BackupSettings, stop: Latch) throws(ConfigurationError) {
        func variable(_ name: String) -> String? {
            getenv(name).flatMap { $0.pointee == 0 ? nil : String(cString: $0) }
        }
        guard let id = variable("AWS_ACCESS_KEY_ID"), let secret = variable("AWS_SECRET_ACCESS_KEY") else {
            throw ConfigurationError("backups to S3 need the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        guard let session = martlet_curl_open() else {
            throw ConfigurationError("backups to S3 need libcurl.so.4, version 7.87 or later (Debian: libcurl4)")
        }
        self.session = session
        self.settings = settings
        self.stop = stop
        key = (id, secret, variable("AWS_SESSION_TOKEN"))
    }

    deinit { martlet_curl_close(session) }

    /// Sends a request, and repeats it after a failure of the network or the server. Throws unless it succeeds.
    ///
    /// - Parameter url: Its query parameters must be sorted and escaped, and each must have `=`. Older versions of
    ///   libcurl sign the URL without normalizing it.
    @discardableResult
    func send(_ method: String, _ url: String, headers: [String] = [], body: [UInt8] = []) throws -> Answer {
        var headers = headers + ["x-amz-content-sha256: " + body.withUnsafeBytes(Digest.sha256).hex()]
        headers.append("content-type: application/octet-stream")
        if let token = key.token { headers.append("x-amz-security-token: " + token) }
        var attempts = 0
        while true {
            let answer = perform(method, url, headers, body)
            // The end of an upload can fail after the status 200 was sent.
            let isSuccess =
                (200..<300).contains(answer.status) && (method != "POST" || answer.texts(of: "Code").isEmpty)
            if isSuccess { return answer }
            attempts += 1
            let isFinal = (300..<500).contains(answer.status) || attempts == Self.attemptsMax
            guard isFinal || stop.wait(milliseconds: attempts * Self.retryMilliseconds) else { continue }
            let reasons = ["status \(answer.status)"] + answer.texts(of: "Code") + answer.texts(of: "Message")
            throw TransferError(
                "\(method) \(url): \(answer.status == 0 ? answer.failure : reasons.joined(separator: ": "))")
        }
    }

    private func perform(_ method: String, _ url: String, _ headers: [String], _ body: [UInt8]) -> Answer {
        var strings: [UnsafeMutablePointer<CChar>?] = []
        defer { for string in strings { free(string) } }
        func copy(_ text: String) -> UnsafePointer<CChar>? {
            strings.append(strdup(text))
            return UnsafePointer(strings[strings.count - 1])
        }
        let answer = Answer()
        // While the member stops, each request still gets one second, so that an unfinished upload can be aborted.
        let grace = ContinuousClock.now + .seconds(1)
        answer.isCancelled = { [stop] in stop.wait(milliseconds: 0) && ContinuousClock.now > grace }
        var request = martlet_curl_request()
        (request.method, request.url, request.headers) = (
            copy(method), copy(url), copy(headers.joined(separator: "\n"))
        )
        (request.key_id, request.secret) = (copy(key.id), copy(key.secret))
        (request.signing, request.ca_file) = (copy("aws:amz:\(settings.s3Region):s3"), copy(settings.s3CAFile))
        request.context = Unmanaged.passUnretained(answer).toOpaque()
        request.is_cancelled = { Answer.at($0).isCancelled() }
        request.on_header = { bytes, _, count, context in
            let line = String(decoding: UnsafeRawBufferPointer(start: bytes, count: count), as: UTF8.self)
            if line.lowercased().hasPrefix("etag:") {
                Answer.at(context).entityTag = String(line.dropFirst(5).filter { !$0.isWhitespace })
            }
            return count
        }
        request.on_body = { bytes, _, count, context in
            Answer.at(context).body.append(contentsOf: UnsafeRawBufferPointer(start: bytes, count: count))
            return Answer.at(context).body.count <= Answer.bytesMax ? count : 0
        }
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(MARTLET_CURL_ERROR_CAPACITY)) { error in
            body.withUnsafeBytes { body in
                (request.body, request.body_bytes) = (body.baseAddress, body.count)
                answer.status = martlet_curl_perform(session, &request, error.baseAddress)
            }
            answer.failure = String(cString: error.baseAddress!)
        }
        return answer
    }
}
