import FoundationEssentials
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletToolSupport
import MartletTransportSecurity
import NIOCore

extension ServerProcess {
    /// A server under test, with a new directory and room for the largest workload.
    convenience init(path: String, directory: String, name: String = "bench") throws(CommandError) {
        do { try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true) } catch {
            throw .failure("cannot create \(directory): \(error)")
        }

        var settings = try CommandError.wrap { () throws(ProcessFailure) in
            try Settings(command: [path], folder: directory, name: name)
        }
        settings.flags = ["--quota-backend-bytes", "8589934592"]
        self.init(settings)
    }

    /// Starts the process and returns the time until the server responds to a linearizable read.
    func startAndMeasure() async throws(CommandError) -> Duration {
        let begin = ContinuousClock.now
        do throws(ProcessFailure) { try await start() } catch { throw .failure(error.description) }
        return ContinuousClock.now - begin
    }

    func usage() throws(CommandError) -> ProcessUsage {
        guard let usage = ProcessUsage(pid: pid) else { throw .failure("the server has exited") }
        return usage
    }

    /// The disk space of all files in the data directory, in bytes.
    var dataBytes: Int {
        let directory = settings.dataDirectory
        let names = (try? FileManager.default.subpathsOfDirectory(atPath: directory)) ?? []
        return names.reduce(0) { sum, name in
            var information = stat()
            guard lstat("\(directory)/\(name)", &information) == 0 else { return sum }
            return information.st_mode & S_IFMT == S_IFREG ? sum + Int(information.st_blocks) * 512 : sum
        }
    }
}

extension CommandError {
    /// Runs `body` and converts its error into one that ends the command.
    static func wrap<Result>(_ body: () throws(ProcessFailure) -> Result) throws(CommandError) -> Result {
        do throws(ProcessFailure) { return try body() } catch { throw .failure(error.description) }
    }
}

/// A cluster under test: processes of one executable on loopback. Owner: one task.
final class ClusterProcesses {
    let path: String
    let directory: String
    private(set) var members: [ServerProcess] = []
    private var clients: [Int: EtcdClient] = [:]

    /// Prepares the initial members; `start` runs them.
    init(path: String, directory: String, size: Int = 3) throws(CommandError) {
        self.path = path
        self.directory = directory
        for _ in 0..<size { try addMember() }
        for member in members { member.settings.initialCluster = initialCluster }
    }

    private func addMember() throws(CommandError) {
        let number = members.count
        members.append(try ServerProcess(path: path, directory: "\(directory)/\(number)", name: "bench\(number)"))
    }

    private var initialCluster: String { members.map(\.settings.clusterEntry).joined(separator: ",") }

    /// The IDs of the running processes.
    var pids: [Int32] { members.filter(\.isRunning).map(\.pid) }

    /// Routes the other members' connections to this member through `link`. Call before `start`.
    func route(_ number: Int, through link: SlowLink) {
        members[number].settings.advertisedPeerPort = link.port
        for member in members { member.settings.initialCluster = initialCluster }
    }

    /// Makes clients and peers use mutual TLS, with one certificate of a new CA. Call before `start`.
    func requireCertificates() throws(CommandError) {
        let caFile = directory + "/ca.crt"
        let certificateFile = directory + "/bench.crt"
        let keyFile = directory + "/bench.key"
        do throws(TLSError) {
            let authority = try CertificateAuthority(commonName: "bench-ca")
            try SecretFile.write(authority.certificatePEM, to: caFile, isSecret: false)
            let request = CertificateRequest(commonName: "bench", hosts: ["127.0.0.1"], validitySeconds: 365 * 86_400)
            try authority.issue(request).write(certificateFile: certificateFile, keyFile: keyFile)
        } catch { throw .failure("cannot create certificates: \(error.message)") }

        var tls = TLSConfiguration.client(trustedCAFile: caFile, certificateFile: certificateFile, keyFile: keyFile)
        tls.applicationProtocols = ["h2"]
        let flags = [
            "trusted-ca-file=\(caFile)", "cert-file=\(certificateFile)", "key-file=\(keyFile)", "client-cert-auth",
        ]
        for member in members {
            member.settings.tls = tls
            member.settings.peerScheme = "https"
            member.settings.flags += flags.flatMap { ["--\($0)", "--peer-\($0)"] }
        }
        for member in members { member.settings.initialCluster = initialCluster }
    }

    /// Starts all members and returns when all of them serve.
    func start() async throws(CommandError) {
        do throws(ProcessFailure) {
            for member in members { try member.launch() }
            for member in members { try await member.waitUntilServing() }
        } catch { throw .failure(error.description) }
    }

    /// Prepares a member that joins the running cluster, to be launched after `memberAdd`.
    func newcomer() throws(CommandError) -> ServerProcess {
        try addMember()
        let member = members[members.count - 1]
        member.settings.initialCluster = initialCluster
        member.settings.isJoining = true
        return member
    }

    /// Returns the leader's index in `members`. Throws if there is no leader within 30 seconds.
    func leader() async throws(CommandError) -> Int {
        for _ in 0..<600 {
            for (number, member) in members.enumerated() where member.isRunning {
                guard let status = try? await client(number).status() else { continue }
                if status.leader != 0, status.leader == status.header.memberID { return number }
            }
            try? await Task.sleep(for: .milliseconds(50))
        }
        throw .failure("\(path): the cluster has no leader; the logs are in \(directory)")
    }

    /// A client of one member, with a call timeout of one second.
    func client(_ number: Int) -> EtcdClient {
        if let client = clients[number] { return client }
        let client = members[number].client(timeout: .seconds(1))
        clients[number] = client
        return client
    }

    /// Kills all processes.
    func stop() async {
        for client in clients.values { await client.close() }
        clients = [:]
        for member in members { await member.killHard() }
    }

    /// Removes all files.
    func clean() { try? FileManager.default.removeItem(atPath: directory) }
}
