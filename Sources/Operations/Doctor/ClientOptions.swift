// Doctor: checks a cluster, a data directory and this host, judges what it sees, and sends the notifications. The rules
// that need only the members' reports are in `Diagnosis`, which the console shares.
//
// Owner thread: the command's task. Invariant: it changes nothing but its own record of the messages.

package import MartletClient
package import MartletDiagnosis
package import MartletPrimitives
package import MartletToolSupport
package import NIOCore

/// The way to a cluster, as the command line names it.
package protocol ClientOptions: Sendable {
    var cert: String { get }
    var cacert: String { get }
    var dialTimeout: GoDuration { get }
    var commandTimeout: GoDuration { get }
    var eventLoops: any EventLoopGroup { get }

    func endpointList() throws(CommandError) -> [String]
    /// - Parameter endpoints: Nil for those of `endpointList`.
    func clientConfiguration(endpoints: [String]?) throws(CommandError) -> EtcdClient.Configuration
    /// Prints why the connections have failed, unless `error` is a server's answer.
    func explainFailures(before error: CommandError)
    /// Sums up the store's keys by resource.
    func usage(through client: EtcdClient) async throws -> UsageReport
}

extension ClientOptions {
    func clientConfiguration() throws(CommandError) -> EtcdClient.Configuration {
        try clientConfiguration(endpoints: nil)
    }
}
