/// The type of a field in case files. JSON has no bytes, and keys in case files lack the case's prefix.
enum FieldKind {
    /// A key, to which the case's prefix is added.
    case key
    case bytes
    case plain

    /// - Parameter method: the method's name, such as `KV/Range`. Only the names of locks and elections are bytes.
    init(_ field: String?, method: String) {
        switch field {
        case "key", "range_end", "keys": self = .key
        case "value", "blob": self = .bytes
        case "name" where method.hasPrefix("Lock/") || method.hasPrefix("Election/"): self = .key
        default: self = .plain
        }
    }

    /// Maps each enum field to the name of its zero value, which JSON omits.
    static let zeroNames: [String: String] = [
        "type": "PUT", "alarm": "NONE", "action": "GET", "sort_order": "NONE", "sort_target": "KEY", "result": "EQUAL",
        "target": "VERSION", "status": "UNKNOWN", "permType": "READ",
    ]

    /// All field names of the API's messages. A misspelt name in an expectation would otherwise match any response.
    /// Source: etcd's `rpc.proto`.
    static let names: Set<String> = Set(
        """
        header cluster_id member_id revision raft_term key range_end limit sort_order sort_target serializable
        keys_only count_only min_mod_revision max_mod_revision min_create_revision max_create_revision kvs more
        count value lease prev_kv ignore_value ignore_lease deleted prev_kvs request_range request_put
        request_delete_range request_txn response_range response_put response_delete_range response_txn result
        target version create_revision mod_revision compare success failure succeeded responses physical hash
        compact_revision hash_revision remaining_bytes blob create_request cancel_request progress_request
        start_revision progress_notify filters watch_id fragment created canceled cancel_reason events type kv TTL
        ID error keys grantedTTL leases name peerURLs clientURLs isLearner linearizable member members alarms
        memberID alarm action dbSize leader raftIndex raftTerm raftAppliedIndex errors dbSizeInUse storageVersion
        dbSizeQuota downgradeInfo rev enabled targetVersion targetID range_response status service token password user
        users role roles perm permType options no_password authRevision
        """.split(whereSeparator: { $0 == " " || $0 == "\n" }).map(String.init))
}
