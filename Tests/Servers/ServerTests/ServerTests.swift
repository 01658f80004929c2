import MartletTestSupport
import Testing

/// Tests the running server from outside, with real processes, real clients, and a real etcd for comparison.
///
/// `make test-servers` sets two variables of the environment:
/// - `MARTLET_BIN`: the directory of the `martlet` binary under test; without it, the debug binary beside this bundle;
/// - `MARTLET_REFERENCE`: the directory of the `etcd` and `etcdctl` that the server is compared with.
///
/// Most tests spend their time waiting, so a few of them run at the same time (`MachineShare`).
@Suite("Server", .needsOptimisedServer, .besideOthers, .timeLimit(.minutes(20)))
enum ServerTests {}
