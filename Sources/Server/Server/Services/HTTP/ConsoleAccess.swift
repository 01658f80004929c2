import MartletAuth
import MartletConsole
import MartletDiagnosis
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import Synchronization

extension ConsoleEndpoints.KeyAccess {
    /// Lets the console read on the threads of `reads`, with the permissions of a serializable range.
    init(
        store: Store, reads: LoopReads, authorization: Authorization, applied: AppliedStatus, dispatcher: LoopDispatcher
    ) {
        self.init(
            store: ScannedStore(store, reader: reads.reader),
            identify: { (request) throws(ConsoleError) in
                do throws(RequestError) { return try Viewer(request, authorization, applied) } catch {
                    throw ConsoleError(401, RPCStatus(error).message)
                }
            },
            signIn: { Gateway(dispatcher: dispatcher).respond(to: $0, at: "/v3/auth/authenticate", $1) },
            read: { reply, work, then in
                reads.run(.disk, bytes: .max, while: { reply.isLive }) { (reader) throws(StoreError) in
                    work(ScannedStore(store, reader: reader))
                } then: { result in
                    guard case .failure(let error) = result else { return then() }
                    reply.send(HTTPResponse(status: 503, text: RPCStatus(error).message + "\n"))
                }
            }, onDamage: { reads.failStop.reading($0) })
    }
}

extension Viewer {
    fileprivate init(
        _ request: HTTPRequest, _ authorization: Authorization, _ applied: AppliedStatus
    ) throws(RequestError) {
        var name = ""
        var scope: KeyScope?
        if authorization.isEnabled {
            let caller = try authorization.caller(of: request)
            var authorizer = Authorizer(authorization.table)
            name = KeyText.encode(caller.name)
            do throws(AuthError) {
                scope = try authorizer.readableRanges(of: caller).map { KeyScope($0.map(KeyScope.Span.init)) }
            } catch { throw .auth(error) }
        }

        let isCorrupt = applied.isCorrupt.load(ordering: .relaxed)
        self.init(
            name: name, isAdministrator: scope == nil,
            keys: isCorrupt ? .failure(ConsoleError(503, RPCStatus(.corrupt).message)) : .success(scope ?? .all))
    }
}

extension BrowserPolicy {
    init(_ configuration: ServerConfiguration) {
        let urls = configuration.advertiseClientURLs + configuration.initialAdvertisePeerURLs
        self.init(whitelist: configuration.allowedHosts, ownNames: urls.compactMap(\.host))
    }
}
