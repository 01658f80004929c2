import MartletTransport
import NIOCore

/// A forward proxy that speaks plain HTTP.
package struct HTTPProxy: Sendable {
    package let endpoint: Endpoint
    private let headers: [(String, String)]

    /// - Parameter authorization: The value of the header `Proxy-Authorization`.
    package init(_ endpoint: Endpoint, authorization: String?) {
        self.endpoint = endpoint
        headers = authorization.map { [("Proxy-Authorization", $0)] } ?? []
    }

    /// Returns a request without TLS in the form that the proxy forwards. Source: RFC 9112, section 3.2.2.
    func forwarding(_ request: HTTPClient.Request, to host: String) -> HTTPClient.Request {
        var request = request
        request.target = "http://\(host)\(request.target)"
        request.headers += headers
        return request
    }

    /// Opens a tunnel for TLS. The next handlers see the channel become active only when the proxy has agreed. Source:
    /// RFC 9110, section 9.3.6. Owner: the connection's event loop.
    final class Tunnel: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        private static let headBytesMax = 16 << 10
        private static let endOfHead = Array("\r\n\r\n".utf8)

        private let request: String
        private let fail: (ClientError) -> Void
        private var head: [UInt8] = []
        private var isOpen = false

        init(through proxy: HTTPProxy, to host: String, fail: @escaping (ClientError) -> Void) {
            let lines: [String] = ["CONNECT \(host) HTTP/1.1", "Host: \(host)"] + proxy.headers.map { "\($0): \($1)" }
            request = lines.joined(separator: "\r\n") + "\r\n\r\n"
            self.fail = fail
        }

        func channelActive(context: ChannelHandlerContext) {
            context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: request)), promise: nil)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if isOpen { return context.fireChannelRead(data) }

            // In TLS the client speaks first, so only the body of a refusal can follow the head.
            for byte in unwrapInboundIn(data).readableBytesView {
                guard head.count < Self.headBytesMax else {
                    return fail(ClientError(.unavailable, "the proxy's response is too long"))
                }
                head.append(byte)
                if head.suffix(Self.endOfHead.count).elementsEqual(Self.endOfHead) { return open(context) }
            }
        }

        private func open(_ context: ChannelHandlerContext) {
            let words = String(decoding: head, as: UTF8.self).split(whereSeparator: \.isWhitespace)
            let status: Int = words.dropFirst().first.flatMap { Int($0) } ?? 0
            guard (200..<300).contains(status) else {
                return fail(ClientError(.unavailable, "the proxy responds with the status \(status)"))
            }

            isOpen = true
            context.fireChannelActive()
        }
    }
}
