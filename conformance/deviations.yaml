# Intended differences from the documented behaviour, and known bugs of released etcd versions. Maps a server's name to
# a list of cases and reasons; a case ID may end in *. If `failure` is set, the entry covers only failures whose message
# contains that text. Use with `--deviations FILE --server NAME`.
martlet: []
kine:
  - case: kubernetes/progress-every-100-ms
    reason: Under load, kine 0.16.4 can respond to a progress request while older events are still on their way to the watch. An API server can then serve a consistent list that lacks them.
    failure: progress was told up to
  - case: kubernetes/model-conflicts-are-real
    reason: Of two deletions at once, kine 0.16.4 can give the loser the winner's tombstone, as a row with an empty value.
    failure: did not return the current row
  - case: kubernetes/model-reads-are-current
    reason: A read without rows gets its revision from a cache in kine 0.16.4, which can lag behind acknowledged writes.
    failure: a read has revision
  - case: kubernetes/model-requests-succeed
    reason: By that cached revision, kine 0.16.4 can refuse a read without rows at an acknowledged revision.
    failure: is a future revision
  - case: kubernetes/list-is-what-the-watch-says
    reason: kine 0.16.4 takes the revision of an empty result, and of a page that has more rows, at another moment than the rows. A watch from that revision can miss a change.
  - case: kubernetes/model-counts-and-pages
    reason: For the same reason, the count of a first page can be that of an older revision than its header's.
    failure: a page at revision
etcd-3.5.1:
  - case: auth/denials[nested]
    reason: This version does not check the operations of a nested transaction; 3.7.1 does.
    failure: "expected error"
  - case: auth/denials[compaction]
    reason: This version lets every user compact; 3.7.1 does not.
    failure: "expected error"
  - case: auth/denials[hash]
    reason: This version refuses the call with the code UNKNOWN; 3.7.1 has PERMISSION_DENIED.
    failure: UNKNOWN
  - case: guarantees/etcd-14685-killed-while-defragmenting
    reason: A bug of this version, etcd#13766 and etcd#14685, fixed in 3.5.3 and 3.5.6; after the kill a revision holds the changes of two requests.
  - case: guarantees/etcd-13766-killed-under-load
    reason: A bug of this version, etcd#13766, fixed in 3.5.3.
  - case: guarantees/etcd-17780-killed-while-compacting
    reason: A bug of this version, etcd#14370, fixed in 3.5.5; the only member responds before its log is synced, and a kill between the two loses what it acknowledged.
    failure: "was acknowledged"
  - case: kubernetes/progress-every-100-ms
    reason: A bug of this version, etcd#15220, fixed in 3.5.8; Kubernetes trusts progress only since 3.5.13.
  - case: kubernetes/list-is-what-the-watch-says
    reason: A bug of this version, etcd#15220, fixed in 3.5.8; Kubernetes trusts progress only since 3.5.13.
  - case: watch/bookmarkable
    reason: A bug of this version, etcd#15220, fixed in 3.5.8; Kubernetes trusts progress only since 3.5.13.
  - case: watch/progress-while-catching-up
    reason: A bug of this version, etcd#15220, fixed in 3.5.8; Kubernetes trusts progress only since 3.5.13.
  - case: guarantees/etcd-15220-progress-while-unsynced
    reason: A bug of this version, etcd#15220, fixed in 3.5.8; Kubernetes trusts progress only since 3.5.13.
# Tests of etcd v3.7.1 itself (tests/common, tests/e2e) that fail with Martlet as the `etcd` binary, because Martlet
# lacks the feature that they test.
martlet-in-etcd-tests:
  - case: TestAuthority
    reason: The test reads the debug output of Go's HTTP/2 library (GODEBUG=http2debug=2) in the server's log.
  - case: TestGrpcProxyAutoSync
    reason: The test starts the binary as `grpc-proxy`, which Martlet does not have (docs/operating/discovery.md).
  - case: TestGrpcProxyTLSVersions
    reason: The test starts the binary as `grpc-proxy`, which Martlet does not have (docs/operating/discovery.md).
  - case: TestNoMetricsMissing
    reason: The test demands the metrics of Go's runtime, of bbolt, of the v2 store and of the gRPC proxy. docs/reference/metrics.md lists all that are absent.
  - case: TestBreakConsistentIndexNewerThanSnapshot
    reason: The test replaces the bbolt file member/snap/db by an older copy. Martlet's store is an LMDB file.
  - case: TestCompactHashCheckDetectCorruption
    reason: The test changes records in the member's bbolt file.
  - case: TestCompactHashCheckDetectCorruptionWithFeatureGate
    reason: The test changes records in the member's bbolt file.
  - case: TestEtcdCorruptHash
    reason: The test changes records in the member's bbolt file.
  - case: TestPeriodicCheckDetectsCorruption
    reason: The test changes records in the member's bbolt file.
  - case: TestHTTPLivezReadyzHandler
    reason: Its case "corrupt" changes records in the member's bbolt file.
  - case: TestForceNewCluster_MemberCount
    reason: Its last step reads the members from the bbolt file.
  - case: TestCtlV3DefragOffline
    reason: etcdutl defragments the bbolt file of a stopped member.
  - case: TestEtctlutlMigrate
    reason: etcdutl changes the schema of the bbolt file of a stopped member.
etcd-3.4.23:
  - case: kubernetes/etcd-17529-no-starvation
    reason: etcd of this version now and then leaves the old pair out of an event of a watch that catches up (etcd#10681, k8s#76675).
  - case: kubernetes/progress-every-100-ms
    reason: A bug of this version, etcd#15220, fixed in 3.4.25; Kubernetes trusts progress only since 3.4.31.
  - case: kubernetes/list-is-what-the-watch-says
    reason: A bug of this version, etcd#15220, fixed in 3.4.25; Kubernetes trusts progress only since 3.4.31.
  - case: watch/bookmarkable
    reason: A bug of this version, etcd#15220, fixed in 3.4.25; Kubernetes trusts progress only since 3.4.31.
  - case: watch/progress-while-catching-up
    reason: A bug of this version, etcd#15220, fixed in 3.4.25; Kubernetes trusts progress only since 3.4.31.
  - case: guarantees/etcd-15220-progress-while-unsynced
    reason: A bug of this version, etcd#15220, fixed in 3.4.25; Kubernetes trusts progress only since 3.4.31.
