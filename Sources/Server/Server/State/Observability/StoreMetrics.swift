import MartletMVCC
import MartletStateMachine
import Synchronization

/// The metrics of the store: its disk space, its revisions, and the operations on it.
struct StoreMetrics: MetricsSection {
    let store: Store
    let operations: OperationCounts
    let disks: DiskStatus
    let metrics: ServerMetrics

    func add(to page: inout MetricsPage) {
        let numbers = store.numbers()
        let sizes = store.backendSizes

        page.gauge("etcd_mvcc_db_total_size_in_bytes", "Disk space that the store's file takes.", sizes.fileBytes)
        page.gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the store's file that hold data.", sizes.inUseBytes)
        page.histogram(
            "etcd_disk_backend_snapshot_duration_seconds", "Durations of snapshots sent to clients.",
            metrics.snapshotDuration)
        page.histogram("etcd_mvcc_hash_duration_seconds", "Durations of hashing all state.", metrics.hashDuration)
        page.histogram(
            "etcd_mvcc_hash_rev_duration_seconds", "Durations of hashing the keys at a revision.",
            metrics.hashRevisionDuration)

        page.gauge("martlet_live_bytes", "Live bytes, as the quota counts them.", numbers.liveBytes)
        page.gauge("etcd_debugging_mvcc_keys_total", "Keys that exist.", numbers.keys)
        page.gauge("etcd_debugging_mvcc_current_revision", "The current revision.", Double(numbers.currentRevision))
        page.gauge(
            "etcd_debugging_mvcc_compact_revision", "The compact revision.", Double(max(0, numbers.compactRevision)))
        page.gauge(
            "etcd_debugging_mvcc_db_compaction_last", "When a compaction's removals were last done, in unix time.",
            metrics.lastCompactionSeconds.load(ordering: .relaxed))
        page.gauge("martlet_mvcc_versions", "Stored versions of keys.", numbers.versions)
        page.gauge("martlet_mvcc_tail_bytes", "Bytes of the newest revisions held in memory.", numbers.tailBytes)
        page.gauge("martlet_mvcc_unpersisted_bytes", "Bytes that wait to be persisted.", numbers.unpersistedBytes)

        page.gauge(
            "martlet_store_disk_full", "1 while the store's disk is full and writes that grow it are refused.",
            disks.isStoreFull.load(ordering: .relaxed) ? 1 : 0)
        page.gauge(
            "martlet_wal_disk_full", "1 while the log's disk is full and writes that grow it are refused.",
            disks.isLogFull.load(ordering: .relaxed) ? 1 : 0)

        page.counter(
            "etcd_mvcc_range_total", "Ranges seen by this member.",
            metrics.rangeTotal.current + operations.ranges.load(ordering: .relaxed))
        page.counter(
            "etcd_mvcc_put_total", "Puts seen by this member.",
            operations.puts.load(ordering: .relaxed))
        page.counter(
            "etcd_mvcc_delete_total", "Deletes seen by this member.",
            operations.deletes.load(ordering: .relaxed))
        page.counter(
            "etcd_mvcc_txn_total", "Transactions seen by this member.",
            operations.transactions.load(ordering: .relaxed))
        page.gauge(
            "etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of keys and values put.",
            operations.putBytes.load(ordering: .relaxed))

        page.counter(
            "martlet_store_scrubbed_records_total", "Stored records whose checksum was verified in the background.",
            metrics.scrubbedRecords.current)
        page.counter(
            "martlet_disk_damage_healed_total", "Damaged blocks of the store and segments of the log that were healed.",
            metrics.healedDamage.current)

        metrics.backups.add(to: &page)
        addUpkeep(to: &page)
    }

    private func addUpkeep(to page: inout MetricsPage) {
        page.counter(
            "etcd_debugging_mvcc_db_compaction_keys_total", "Versions of keys that compactions removed.",
            metrics.compactedVersions.current)
        page.histogram(
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "Durations of compaction steps.",
            metrics.compactionPause)
        page.histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", "Durations of whole compactions.",
            metrics.compactionDuration)
        page.histogram(
            "etcd_disk_backend_defrag_duration_seconds", "Durations of defragmentations.", metrics.defragmentDuration)
        page.gauge(
            "etcd_disk_defrag_inflight", "1 while a defragmentation runs.",
            disks.isDefragmenting.load(ordering: .relaxed) ? 1 : 0)
    }
}
