import MartletTestSupport
import Testing

/// Tests clusters from outside. Three or five members run as processes on loopback, with real clients. Tests can cut,
/// break and slow down the links between members in each direction (`Links`).
///
/// `make test-servers` sets the environment as for `ServerTests`: `MARTLET_BIN` and `MARTLET_REFERENCE`.
/// `MARTLET_CHAOS_SEED` repeats the schedule of a seed that failed in `make soak`.
///
/// Every test starts processes that need CPU time. `MachineShare` decides which tests may run at the same time.
@Suite("Cluster", .needsOptimisedServer, .besideOthers, .timeLimit(.minutes(20)))
enum ClusterTests {}
