/// Decides for each frame of a snapshot whether to compress it.
///
/// A frame is compressed while enough bytes wait to be sent to keep the network busy: compression then costs no time
/// and shortens the transfer. When nothing waits, the compressor is the bottleneck, and frames are sent uncompressed.
/// So nearly all frames are compressed on a slow network, none on one that is faster than the compressor, and some in
/// between. Two thresholds keep the mode from changing with each frame. Owner: the snapshot's sender.
struct FrameCompression {
    /// Compression starts when at least this many bytes wait to be sent.
    let highWaterBytes: Int
    /// Compression stops when fewer bytes than this wait to be sent.
    let lowWaterBytes: Int
    private(set) var isOn = false

    /// - Parameter windowBytes: The most bytes that are sent and not yet acknowledged
    ///   (`PeerLimits.snapshotWindowBytes`).
    init(windowBytes: Int) {
        highWaterBytes = max(1, windowBytes / 4)
        lowWaterBytes = max(1, windowBytes / 16)
    }

    /// Returns whether the next frame is to be compressed.
    ///
    /// - Parameter waitingBytes: The bytes produced and not yet taken by the socket. Bytes that the receiver has yet to
    ///   process are not counted, because compression does not reduce its work.
    mutating func decide(waitingBytes: Int) -> Bool {
        if waitingBytes >= highWaterBytes {
            isOn = true
        } else if waitingBytes < lowWaterBytes {
            isOn = false
        }
        return isOn
    }
}
