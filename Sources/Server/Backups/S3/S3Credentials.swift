import Glibc
import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives

/// A key that signs requests.
struct S3Key {
    let id: String
    let secret: String
    let token: String?
}

/// The source of the key. The variables and the file are those of Amazon's tools.
final class S3Credentials {
    private enum Source {
        case fixed(S3Key)
        case file(String, profile: String)
        case webIdentity(tokenFile: String, role: String)
    }

    /// A temporary key is renewed this long before it expires.
    private static let renewalSeconds = 300

    private let source: Source
    private let settings: LocationSettings
    private var temporary: (key: S3Key, expirySeconds: Int)?

    init(_ settings: LocationSettings) throws {
        self.settings = settings
        let profile = Self.variable("AWS_PROFILE") ?? "default"
        if !settings.s3CredentialsFile.isEmpty {
            source = .file(settings.s3CredentialsFile, profile: profile)
        } else if let id = Self.variable("AWS_ACCESS_KEY_ID"), let secret = Self.variable("AWS_SECRET_ACCESS_KEY") {
            source = .fixed(S3Key(id: id, secret: secret, token: Self.variable("AWS_SESSION_TOKEN")))
        } else if let file = Self.variable("AWS_WEB_IDENTITY_TOKEN_FILE"), let role = Self.variable("AWS_ROLE_ARN") {
            source = .webIdentity(tokenFile: file, role: role)
        } else if let file = Self.variable("AWS_SHARED_CREDENTIALS_FILE") {
            source = .file(file, profile: profile)
        } else {
            throw TransferError(
                "backups in S3 need the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
                    + "or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or --backup-s3-credentials-file")
        }
    }

    /// The key for the next request. Files are read each time, so that they can be replaced.
    func key(using session: HTTPSession) throws -> S3Key {
        switch source {
        case .fixed(let key): return key
        case .file(let path, let profile): return try Self.key(in: path, profile: profile)
        case .webIdentity(let tokenFile, let role):
            if let temporary, UTCTime.now < temporary.expirySeconds - Self.renewalSeconds { return temporary.key }

            do {
                let renewed = try assume(role, token: try readText(tokenFile).trimmed, session)
                temporary = renewed
                return renewed.key
            } catch {
                guard let temporary, UTCTime.now < temporary.expirySeconds else { throw error }
                return temporary.key
            }
        }
    }

    /// Forgets a temporary key that S3 has refused. Returns whether there was one.
    func forgetTemporary() -> Bool { temporary.take() != nil }

    /// Exchanges a token for a key. Source: AssumeRoleWithWebIdentity in the API reference of STS.
    private func assume(
        _ role: String, token: String, _ session: HTTPSession
    ) throws -> (key: S3Key, expirySeconds: Int) {
        let fields = [
            ("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15"), ("RoleArn", role),
            ("RoleSessionName", Self.variable("AWS_ROLE_SESSION_NAME") ?? "martlet"), ("WebIdentityToken", token),
        ]

        let customEndpoint = Self.variable("AWS_ENDPOINT_URL_STS")
        var request = HTTPSession.Request(method: "POST", url: customEndpoint ?? settings.amazonURL(of: "sts"))
        request.headers = ["content-type: application/x-www-form-urlencoded"]
        request.body = Array(fields.map { "\($0.0)=\(HTTPSession.escaped($0.1))" }.joined(separator: "&").utf8)
        if customEndpoint != nil { request.caFile = settings.s3CAFile }

        let response = try session.send(request).checked()
        func text(_ name: String) -> String? { response.texts(of: name).first?.trimmed }
        guard let id = text("AccessKeyId"), let secret = text("SecretAccessKey"),
            let expiry = text("Expiration").flatMap({ UTCTime.parse($0) })
        else { throw TransferError("\(request.url): the response to the web identity token contains no access key") }
        return (S3Key(id: id, secret: secret, token: text("SessionToken")), expiry)
    }

    /// Reads a profile of a file like `~/.aws/credentials`. Errors quote nothing of it.
    private static func key(in path: String, profile: String) throws -> S3Key {
        var values: [String: String] = [:]
        var section = "default"
        for line in try readText(path).split(whereSeparator: \.isNewline).map(\.trimmed) {
            if line.hasPrefix("[") {
                section = line.dropFirst().prefix { $0 != "]" }.trimmed
                if section.hasPrefix("profile ") { section = section.dropFirst(8).trimmed }
            } else if section == profile, let sign = line.firstIndex(where: { $0 == "=" || $0 == ":" }) {
                // A key has no blanks or quotes, so whatever follows a blank is a comment.
                let value = line[sign...].dropFirst().split { $0.isWhitespace || $0 == "\"" || $0 == "'" }.first
                values[line[..<sign].trimmed.lowercased()] = value.map { String($0) }
            }
        }

        guard let id = values["aws_access_key_id"], let secret = values["aws_secret_access_key"] else {
            throw TransferError("\(path) has no aws_access_key_id and aws_secret_access_key under [\(profile)]")
        }
        return S3Key(id: id, secret: secret, token: values["aws_session_token"])
    }

    static func variable(_ name: String) -> String? {
        getenv(name).flatMap { $0.pointee == 0 ? nil : String(cString: $0) }
    }
}

/// Reads a small text file in UTF-8, or in UTF-16 if it has the little-endian byte order mark. The file may be a pipe.
func readText(_ path: String) throws -> String {
    let bytesMax = 1 << 20
    guard let file = fopen(path, "re") else { throw IOError(.open, path, errno: errno) }
    defer { fclose(file) }

    var bytes = [UInt8](repeating: 0, count: bytesMax)
    let count = Int(fread(&bytes, 1, bytesMax, file))
    guard ferror(file) == 0 else { throw IOError(.read, path, errno: errno) }
    bytes.removeLast(bytesMax - count)

    guard bytes.starts(with: [0xff, 0xfe]) else {
        return String(decoding: bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0), as: UTF8.self)
    }
    let units: [UInt16] = stride(from: 2, to: count - 1, by: 2).map { UInt16(bytes[$0]) | UInt16(bytes[$0 + 1]) << 8 }
    return String(decoding: units, as: UTF16.self)
}
