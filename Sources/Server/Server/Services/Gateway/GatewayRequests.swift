import MartletPrimitives
import MartletTransport
import MartletWire

/// Reads the messages of one call from JSON, as they arrive. Owner: the event loop.
final class GatewayRequests {
    let input: HTTPInput
    private let type: APISchema.MessageType
    private let endsAtJunk: Bool
    private var framing = JSONFraming()
    private var hasMessage = false
    private var hasJunk = false

    /// - Parameter endsAtJunk: as in etcd, malformed text after the first message ends the request and is no error.
    init(_ input: HTTPInput, type: APISchema.MessageType, endsAtJunk: Bool) {
        self.input = input
        self.type = type
        self.endsAtJunk = endsAtJunk
    }

    /// True if more messages may arrive.
    var isOpen: Bool { !input.isEnded && !hasJunk }

    /// The next message in protobuf's encoding; nil if no complete message is buffered.
    func next() throws(RPCStatus) -> Bytes? {
        while !hasJunk, input.count > 0 {
            let whole = input.withUnreadBytes { framing.firstLength(in: $0) }
            guard let length = whole ?? (input.isEnded ? input.count : nil) else { return nil }

            var reader = JSONRequestReader(input.take(length), type: type)
            do throws(JSONError) {
                guard let message = try reader.next() else { continue }
                hasMessage = true
                return message
            } catch {
                guard hasMessage, endsAtJunk else { throw RPCStatus(.invalidArgument, "malformed JSON: \(error)") }
                hasJunk = true
            }
        }
        return nil
    }
}
