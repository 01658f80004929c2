package import NIOCore

/// Frames that refuse a connection before an HTTP/2 session exists.
package enum HTTP2Refusal {
    /// The response to a client that the server does not trust (RFC 9113, sections 3.4 and 6.8): empty SETTINGS, and a
    /// GOAWAY with `reason`. Clients show about 250 bytes of it.
    package static func insecure(_ reason: String) -> ByteBuffer {
        var buffer = ByteBuffer()
        writeHeader(&buffer, type: 4, length: 0)

        let text = reason.utf8.prefix(1024)
        writeHeader(&buffer, type: 7, length: 8 + text.count)
        // The ID of the last processed stream is 0, because none was processed.
        buffer.writeInteger(UInt32(0))
        buffer.writeInteger(HTTP2ErrorCode.inadequateSecurity.rawValue)
        buffer.writeBytes(text)
        return buffer
    }

    /// Writes a frame header: three bytes of length, the type, no flags, and stream 0.
    private static func writeHeader(_ buffer: inout ByteBuffer, type: UInt8, length: Int) {
        buffer.writeInteger(UInt8(0))
        buffer.writeInteger(UInt16(length))
        buffer.writeInteger(type)
        buffer.writeInteger(UInt8(0))
        buffer.writeInteger(UInt32(0))
    }
}
