/// The services of one event loop.
struct LoopServices {
    let kv: KVService
    let lease: LeaseService
    let cluster: ClusterService
    let watch: WatchService
    let maintenance: MaintenanceService
    let downgrade: DowngradeService
    let health: HealthService
    let snapshot: SnapshotService
    let auth: AuthService
}
