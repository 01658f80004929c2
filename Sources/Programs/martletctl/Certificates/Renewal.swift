import Glibc
import MartletDiagnosis
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletToolSupport
import MartletTransportSecurity

/// The settings that are needed to renew a certificate that was issued with `--renew`. They are saved as a JSON file,
/// the renewal record, which contains paths but no secret.
struct Renewal: Report {
    static let defaultDirectory = "/etc/martlet/renewals"
    static let enabledTimer = "/etc/systemd/system/timers.target.wants/martlet-renew.timer"

    private var name = ""
    private var directory = ""
    private var ttlSeconds = 0
    private var endpoints: [String] = []
    private var cacert = ""
    private var cert = ""
    private var key = ""
    private var skipsVerification = false

    init() {}

    init(_ files: ClientFiles, ttl: GoDuration, _ global: GlobalOptions) throws(CommandError) {
        name = files.name
        directory = Self.absolute(files.directory)
        ttlSeconds = Int(ttl.nanoseconds / 1_000_000_000)
        endpoints = try global.endpointList()
        cacert = Self.absolute(global.cacert)
        cert = Self.absolute(global.cert)
        key = Self.absolute(global.key)
        skipsVerification = global.insecureSkipTLSVerify
    }

    init(reading path: String) throws {
        try self.init(json: try SecretFile.read(path))
        guard !directory.isEmpty, (1...Int(Int64.max / 1_000_000_000)).contains(ttlSeconds), !endpoints.isEmpty else {
            throw CommandError.failure(
                "the renewal record is damaged: remove it, and issue the certificate again with --renew")
        }
    }

    mutating func list(_ field: inout ReportFields) {
        field("name", &name)
        field("folder", &directory)
        field("ttlSeconds", &ttlSeconds)
        field("endpoints", &endpoints)
        field("cacert", &cacert)
        field("cert", &cert)
        field("key", &key)
        field("skipsVerification", &skipsVerification)
    }

    /// Renews the certificate if it is damaged or half of its lifetime has passed. Returns a line for the user.
    func run(_ global: GlobalOptions) async throws -> String {
        let files = try ClientFiles(name: name, directory: directory)
        // The directory may be on a disk that is not mounted, so nothing is created there, and the record is kept.
        guard access(files.key, F_OK) == 0 else {
            throw CommandError(.io, "\(files.key) is missing. If the client is gone, remove this record")
        }
        if let end = files.end, end - Int64(ttlSeconds / 2) > Int64(time(nil)) {
            return "\(files.certificate) is valid until \(UTCTime.text(Int(end)))."
        }

        var options = global
        options.endpoints = endpoints.joined(separator: ",")
        options.discoverySRV = ""
        options.cacert = cacert
        options.cert = cert
        options.key = key
        options.insecureSkipTLSVerify = skipsVerification

        if let kept = try await files.issue(for: .seconds(Int64(ttlSeconds)), options) {
            throw CommandError.failure(kept + " Check the clocks")
        }
        return "Renewed \(files.certificate) until \(UTCTime.text(Int(files.end ?? 0)))."
    }

    // MARK: The directory of the records

    /// Creates the directory, so that missing permissions are reported before a certificate is issued.
    static func prepare(_ directory: String) throws(CommandError) {
        let parent = parentDirectory(of: directory)
        mkdir(parent, 0o755)
        mkdir(directory, 0o755)
        guard access(directory, W_OK) == 0 else {
            throw CommandError(.io, "--renew cannot write to \(directory): run it as root, or give --renewals-dir")
        }
    }

    /// Saves the record. Its file name depends only on the client's name and directory, so issuing the same certificate
    /// again replaces the record.
    func write(into records: String) throws {
        let directoryHash = Array(Array(directory.utf8).withUnsafeBytes(Digest.sha256).prefix(4)).hex()
        try SecretFile.write(
            json + [UInt8(ascii: "\n")], to: "\(records)/\(name)-\(directoryHash).json", isSecret: false)
        try SystemFileSystem().syncDirectory(records)
    }

    static func records(in directory: String) throws -> [String] {
        if access(directory, F_OK) != 0, errno == ENOENT, directory == defaultDirectory { return [] }
        return try failingCommand { try SystemFileSystem().list(directory) }.filter { $0.hasSuffix(".json") }.sorted()
            .map { "\(directory)/\($0)" }
    }

    /// Returns an absolute path. Symlinks are not resolved, because a symlink may later point to a newer file.
    private static func absolute(_ path: String) -> String {
        guard !path.isEmpty, !path.hasPrefix("/"), let workingDirectory = getcwd(nil, 0) else { return path }
        defer { free(workingDirectory) }
        return String(cString: workingDirectory) + (path == "." ? "" : "/" + path)
    }
}
