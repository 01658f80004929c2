// MVCC: the multi-version store. It has the state of every key at any revision since the last compaction.
//
// Purpose. `Store` combines a `KeyIndex` (all versions of all keys, with the size of their records), a `Tail` (the
// records of the newest revisions, in memory) and a `Backend` (the older records: LMDB, or memory in the simulator). A
// stored record is the protobuf `mvccpb.KeyValue` in etcd's canonical encoding. The record of a tombstone is
// `KeyValue{key}`.
//
// Terms.
// - A *record* is one stored version of a key. A *row* is a record as it appears in a range response.
// - An *image* is a consistent view of the backend at one commit: a read transaction of LMDB.
// - A *meta entry* is state other than keys, such as a lease or the applied index. It has no history.
// - The *sweep* removes the versions that a compaction has made unreachable. A *pin* protects a revision from it.
//
// Owner threads. The apply thread changes the store. The backend thread persists batches. Any thread can read, through
// its own `StoreReader` and the `RangePlan`s that it makes. One lock protects the index, the tail and the counters. It
// is held for short times only.
//
// Invariants.
// - Main revisions are consecutive: the tail holds `tail.first ... current` without gaps.
// - Every record is in the tail, in the backend, or in both. It leaves the tail only after its commit.
// - Changes are made at revision `current + 1`, which no reader can read yet. One assignment publishes them.
// - A compaction first refuses readers (`compact`). Then it removes records (`sweepStep`) from the index, and after
//   that from the backend. It keeps what a reader at or above min(compact revision, oldest pinned revision) sees, and
//   removes nothing before the compaction itself is persisted. A tombstone written at the compact revision stays.
// - A batch ends where a Raft entry ends. It contains the applied index, the revision and all meta changes of its
//   entries.
//
// File format (LMDB, three tables).
//   revisions: key = main revision (8 bytes) and sub revision (4 bytes), big-endian;
//              value = CRC-32C (4 bytes, little-endian) over key, flags and record; flags (1 byte,
//              1 = tombstone); record.
//   meta:      key = name; value = CRC-32C (4 bytes, little-endian) over name and content; content. See `MetaKey`.
//   catalog:   key = a revision, as above; value = a `CatalogBlock`. See `Catalog`.
