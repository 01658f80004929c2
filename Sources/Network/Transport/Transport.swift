// Transport: a gRPC server and client, and HTTP/1.1, on one port.
//
// HTTP/2 is libnghttp2, with one session in one SwiftNIO handler for each connection. There is no channel for a stream
// and no task for a call. Each connection reuses the objects of its calls (`RPCCall`). Messages are borrowed from the
// read buffer, and frames are collected into one write for each read cycle or batch of replies. HTTP/1.1 (probes,
// metrics, the JSON gateway) is NIOHTTP1 on the same port. ALPN or the first bytes decide between the two.
//
// Owner threads: a connection, with its session, calls and handlers, belongs to one event loop for life. Other threads
// use only `GRPCServer` and `RPCChannel`, which pass the work to the loop.
//
// Invariants:
// - Nothing that a peer sends can trap, and `HTTP2Limits` limits the memory that it can use.
// - The application learns exactly once how a call ended, unless it has ended the call itself.
// - The object of a call is reused only when nothing else refers to it, so a late response cannot reach another call.
//
// Directories: HTTP2/ contains the session and its limits, without I/O. GRPC/ contains calls, framing and statuses, and
// HTTP1/ plain HTTP. Server/ and Client/ are the two ends. Addressing/ contains URLs, names and outgoing connections.
// Proxy/ relays TCP connections, and Tasks/ provides the threads and timers for Swift's tasks.
