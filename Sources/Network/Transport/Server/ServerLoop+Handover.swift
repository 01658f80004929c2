// Lets other services take over a server's connections.
extension ServerLoop {
    /// Ends the calls that the dispatcher has received. Their connections stay open.
    func endCalls(with status: RPCStatus) {
        for handler in Array(handlers.values) {
            handler.endResponse()
            guard let connection = handler.http2 else { continue }

            for case let call as RPCCall in connection.streams where call.isLive {
                // The request of this call is still arriving, and goes to the next dispatcher.
                if call.method.kind == .unary, !call.messageComplete, !call.isPlainHTTP { continue }

                call.handler?.shuttingDown()
                guard call.isLive, !call.isPlainHTTP else { continue }

                let hasResponded = call.headersSubmitted
                call.fail(status)
                call.reportCancelled(hasResponded: hasResponded)
            }
        }
    }
}
