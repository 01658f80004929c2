// Reports: fetches the members' reports, for `doctor`, `top` and `du`.
//
// Owner thread: the command's task.

package import MartletClient
package import MartletDiagnosis
package import MartletPrimitives
package import MartletToolSupport
package import NIOCore

/// The command line's options for connecting to a cluster.
package protocol ClientOptions: Sendable {
    var cert: String { get }
    var cacert: String { get }
    var dialTimeout: GoDuration { get }
    var commandTimeout: GoDuration { get }
    var eventLoops: any EventLoopGroup { get }

    func endpointList() throws(CommandError) -> [String]
    /// - Parameter endpoints: Nil for those of `endpointList`.
    func clientConfiguration(endpoints: [String]?) throws(CommandError) -> EtcdClient.Configuration
    /// Prints why the connections have failed, unless `error` is a server's response.
    func explainFailures(before error: CommandError)
    /// Sums up the store's keys by resource.
    func usage(through client: EtcdClient) async throws -> UsageReport
}

extension ClientOptions {
    package func clientConfiguration() throws(CommandError) -> EtcdClient.Configuration {
        try clientConfiguration(endpoints: nil)
    }
}
