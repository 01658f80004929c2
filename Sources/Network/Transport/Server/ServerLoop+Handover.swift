// Lets other services take over a server's connections.
extension ServerLoop {
    /// Ends the calls that the dispatcher has received. Their connections stay open.
    func endCalls(with status: RPCStatus) {
        for handler in Array(handlers.values) {
            handler.endResponse()
            guard let connection = handler.http2 else { continue }

            for case let call as RPCCall in connection.streams where call.isLive {
                // A unary call whose request is still arriving goes to the next dispatcher.
                let isStillArriving = call.method.kind == .unary && !call.messageComplete && !call.isPlainHTTP
                if isStillArriving { continue }

                call.handler?.shuttingDown()
                guard call.isLive, !call.isPlainHTTP else { continue }

                let hasResponded = call.headersSubmitted
                call.fail(status)
                call.reportCancelled(hasResponded: hasResponded)
            }
        }
    }
}
