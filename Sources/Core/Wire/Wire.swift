// Wire: the server's protobuf codecs for clients, peers and the log, and the table of methods.
//
// Purpose
// - `Hot/`: the codecs of keys, watches and Raft. A decoder is a view: it borrows the caller's bytes, copies nothing,
//   and must not outlive them. An encoder computes its exact size and writes into a `ProtoWriter` of that size.
// - `Generated/Messages.swift`: the codecs of all other messages, which copy their fields.
// - `JSON/`: the conversion between protobuf and the JSON of etcd's gateway.
// - `Services.swift`: the methods with their paths.
//
// Owner thread: none. All types are values without shared state.
//
// Invariants
// - No decoder reads outside of its buffer. Malformed bytes throw a `WireError` and never trap.
// - Decoding never needs more stack than `ProtoLimits` allows.
// - A scalar that occurs twice counts as its last occurrence. So does an embedded message or a member of a oneof:
//   protobuf would merge the two, but no encoder writes a message twice, and merging would need a copy.
// - Fields with unknown numbers, or with an unexpected wire type, are skipped. Enum numbers are kept as `Int32` whether
//   known or not.
// - Encoders write fields in the order of their numbers, as etcd's Go code does, so equal values are equal bytes.

/// Limits that prevent malicious messages from exhausting the stack.
package enum ProtoLimits {
    /// The maximum depth of nested groups. Groups occur only as unknown fields. They take memory, but no stack.
    package static let groupDepthMax = 10_000
    /// The maximum depth of nested `TxnRequest` or `TxnResponse` messages, including the outermost. etcd has no such
    /// limit, but each level costs one operation of the transaction, so this limit matters only with a large
    /// `--max-txn-ops`.
    package static let txnDepthMax = 256
    /// The maximum depth of nested Raft messages in `Message.responses`, including the outermost.
    package static let raftMessageDepthMax = 8
}
