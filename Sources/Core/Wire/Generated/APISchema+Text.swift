// Written by scripts/schema from Sources/Libraries/EtcdAPI/Protos. Do not edit.

extension APISchema {
    static let text = """
        message etcdserverpb.RangeRequest
        1 key bytes
        2 range_end bytes
        3 limit int64
        4 revision int64
        5 sort_order etcdserverpb.RangeRequest.SortOrder
        6 sort_target etcdserverpb.RangeRequest.SortTarget
        7 serializable bool
        8 keys_only bool
        9 count_only bool
        10 min_mod_revision int64
        11 max_mod_revision int64
        12 min_create_revision int64
        13 max_create_revision int64
        enum etcdserverpb.RangeRequest.SortOrder
        0 NONE
        1 ASCEND
        2 DESCEND
        enum etcdserverpb.RangeRequest.SortTarget
        0 KEY
        1 VERSION
        2 CREATE
        3 MOD
        4 VALUE
        message etcdserverpb.RangeResponse
        1 header etcdserverpb.ResponseHeader
        2 kvs *mvccpb.KeyValue
        3 more bool
        4 count int64
        message etcdserverpb.ResponseHeader
        1 cluster_id uint64
        2 member_id uint64
        3 revision int64
        4 raft_term uint64
        message mvccpb.KeyValue
        1 key bytes
        2 create_revision int64
        3 mod_revision int64
        4 version int64
        5 value bytes
        6 lease int64
        method /etcdserverpb.KV/Range etcdserverpb.RangeRequest etcdserverpb.RangeResponse
        message etcdserverpb.RangeStreamResponse
        1 range_response etcdserverpb.RangeResponse
        method /etcdserverpb.KV/RangeStream etcdserverpb.RangeRequest etcdserverpb.RangeStreamResponse
        message etcdserverpb.PutRequest
        1 key bytes
        2 value bytes
        3 lease int64
        4 prev_kv bool
        5 ignore_value bool
        6 ignore_lease bool
        message etcdserverpb.PutResponse
        1 header etcdserverpb.ResponseHeader
        2 prev_kv mvccpb.KeyValue
        method /etcdserverpb.KV/Put etcdserverpb.PutRequest etcdserverpb.PutResponse
        message etcdserverpb.DeleteRangeRequest
        1 key bytes
        2 range_end bytes
        3 prev_kv bool
        message etcdserverpb.DeleteRangeResponse
        1 header etcdserverpb.ResponseHeader
        2 deleted int64
        3 prev_kvs *mvccpb.KeyValue
        method /etcdserverpb.KV/DeleteRange etcdserverpb.DeleteRangeRequest etcdserverpb.DeleteRangeResponse
        message etcdserverpb.TxnRequest
        1 compare *etcdserverpb.Compare
        2 success *etcdserverpb.RequestOp
        3 failure *etcdserverpb.RequestOp
        message etcdserverpb.Compare
        1 result etcdserverpb.Compare.CompareResult
        2 target etcdserverpb.Compare.CompareTarget
        3 key bytes
        4 version ?int64
        5 create_revision ?int64
        6 mod_revision ?int64
        7 value ?bytes
        8 lease ?int64
        64 range_end bytes
        enum etcdserverpb.Compare.CompareResult
        0 EQUAL
        1 GREATER
        2 LESS
        3 NOT_EQUAL
        enum etcdserverpb.Compare.CompareTarget
        0 VERSION
        1 CREATE
        2 MOD
        3 VALUE
        4 LEASE
        message etcdserverpb.RequestOp
        1 request_range ?etcdserverpb.RangeRequest
        2 request_put ?etcdserverpb.PutRequest
        3 request_delete_range ?etcdserverpb.DeleteRangeRequest
        4 request_txn ?etcdserverpb.TxnRequest
        message etcdserverpb.TxnResponse
        1 header etcdserverpb.ResponseHeader
        2 succeeded bool
        3 responses *etcdserverpb.ResponseOp
        message etcdserverpb.ResponseOp
        1 response_range ?etcdserverpb.RangeResponse
        2 response_put ?etcdserverpb.PutResponse
        3 response_delete_range ?etcdserverpb.DeleteRangeResponse
        4 response_txn ?etcdserverpb.TxnResponse
        method /etcdserverpb.KV/Txn etcdserverpb.TxnRequest etcdserverpb.TxnResponse
        message etcdserverpb.CompactionRequest
        1 revision int64
        2 physical bool
        message etcdserverpb.CompactionResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.KV/Compact etcdserverpb.CompactionRequest etcdserverpb.CompactionResponse
        message etcdserverpb.WatchRequest
        1 create_request ?etcdserverpb.WatchCreateRequest
        2 cancel_request ?etcdserverpb.WatchCancelRequest
        3 progress_request ?etcdserverpb.WatchProgressRequest
        message etcdserverpb.WatchCreateRequest
        1 key bytes
        2 range_end bytes
        3 start_revision int64
        4 progress_notify bool
        5 filters *etcdserverpb.WatchCreateRequest.FilterType
        6 prev_kv bool
        7 watch_id int64
        8 fragment bool
        enum etcdserverpb.WatchCreateRequest.FilterType
        0 NOPUT
        1 NODELETE
        message etcdserverpb.WatchCancelRequest
        1 watch_id int64
        message etcdserverpb.WatchProgressRequest
        message etcdserverpb.WatchResponse
        1 header etcdserverpb.ResponseHeader
        2 watch_id int64
        3 created bool
        4 canceled bool
        5 compact_revision int64
        6 cancel_reason string
        7 fragment bool
        11 events *mvccpb.Event
        message mvccpb.Event
        1 type mvccpb.Event.EventType
        2 kv mvccpb.KeyValue
        3 prev_kv mvccpb.KeyValue
        enum mvccpb.Event.EventType
        0 PUT
        1 DELETE
        method /etcdserverpb.Watch/Watch etcdserverpb.WatchRequest etcdserverpb.WatchResponse
        message etcdserverpb.LeaseGrantRequest
        1 TTL int64
        2 ID int64
        message etcdserverpb.LeaseGrantResponse
        1 header etcdserverpb.ResponseHeader
        2 ID int64
        3 TTL int64
        4 error string
        method /etcdserverpb.Lease/LeaseGrant etcdserverpb.LeaseGrantRequest etcdserverpb.LeaseGrantResponse
        message etcdserverpb.LeaseRevokeRequest
        1 ID int64
        message etcdserverpb.LeaseRevokeResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Lease/LeaseRevoke etcdserverpb.LeaseRevokeRequest etcdserverpb.LeaseRevokeResponse
        message etcdserverpb.LeaseKeepAliveRequest
        1 ID int64
        message etcdserverpb.LeaseKeepAliveResponse
        1 header etcdserverpb.ResponseHeader
        2 ID int64
        3 TTL int64
        method /etcdserverpb.Lease/LeaseKeepAlive etcdserverpb.LeaseKeepAliveRequest etcdserverpb.LeaseKeepAliveResponse
        message etcdserverpb.LeaseTimeToLiveRequest
        1 ID int64
        2 keys bool
        message etcdserverpb.LeaseTimeToLiveResponse
        1 header etcdserverpb.ResponseHeader
        2 ID int64
        3 TTL int64
        4 grantedTTL int64
        5 keys *bytes
        method /etcdserverpb.Lease/LeaseTimeToLive etcdserverpb.LeaseTimeToLiveRequest etcdserverpb.LeaseTimeToLiveResponse
        message etcdserverpb.LeaseLeasesRequest
        message etcdserverpb.LeaseLeasesResponse
        1 header etcdserverpb.ResponseHeader
        2 leases *etcdserverpb.LeaseStatus
        message etcdserverpb.LeaseStatus
        1 ID int64
        method /etcdserverpb.Lease/LeaseLeases etcdserverpb.LeaseLeasesRequest etcdserverpb.LeaseLeasesResponse
        message etcdserverpb.MemberAddRequest
        1 peerURLs *string
        2 isLearner bool
        message etcdserverpb.MemberAddResponse
        1 header etcdserverpb.ResponseHeader
        2 member etcdserverpb.Member
        3 members *etcdserverpb.Member
        message etcdserverpb.Member
        1 ID uint64
        2 name string
        3 peerURLs *string
        4 clientURLs *string
        5 isLearner bool
        method /etcdserverpb.Cluster/MemberAdd etcdserverpb.MemberAddRequest etcdserverpb.MemberAddResponse
        message etcdserverpb.MemberRemoveRequest
        1 ID uint64
        message etcdserverpb.MemberRemoveResponse
        1 header etcdserverpb.ResponseHeader
        2 members *etcdserverpb.Member
        method /etcdserverpb.Cluster/MemberRemove etcdserverpb.MemberRemoveRequest etcdserverpb.MemberRemoveResponse
        message etcdserverpb.MemberUpdateRequest
        1 ID uint64
        2 peerURLs *string
        message etcdserverpb.MemberUpdateResponse
        1 header etcdserverpb.ResponseHeader
        2 members *etcdserverpb.Member
        method /etcdserverpb.Cluster/MemberUpdate etcdserverpb.MemberUpdateRequest etcdserverpb.MemberUpdateResponse
        message etcdserverpb.MemberListRequest
        1 linearizable bool
        message etcdserverpb.MemberListResponse
        1 header etcdserverpb.ResponseHeader
        2 members *etcdserverpb.Member
        method /etcdserverpb.Cluster/MemberList etcdserverpb.MemberListRequest etcdserverpb.MemberListResponse
        message etcdserverpb.MemberPromoteRequest
        1 ID uint64
        message etcdserverpb.MemberPromoteResponse
        1 header etcdserverpb.ResponseHeader
        2 members *etcdserverpb.Member
        method /etcdserverpb.Cluster/MemberPromote etcdserverpb.MemberPromoteRequest etcdserverpb.MemberPromoteResponse
        message etcdserverpb.AlarmRequest
        1 action etcdserverpb.AlarmRequest.AlarmAction
        2 memberID uint64
        3 alarm etcdserverpb.AlarmType
        enum etcdserverpb.AlarmRequest.AlarmAction
        0 GET
        1 ACTIVATE
        2 DEACTIVATE
        enum etcdserverpb.AlarmType
        0 NONE
        1 NOSPACE
        2 CORRUPT
        message etcdserverpb.AlarmResponse
        1 header etcdserverpb.ResponseHeader
        2 alarms *etcdserverpb.AlarmMember
        message etcdserverpb.AlarmMember
        1 memberID uint64
        2 alarm etcdserverpb.AlarmType
        method /etcdserverpb.Maintenance/Alarm etcdserverpb.AlarmRequest etcdserverpb.AlarmResponse
        message etcdserverpb.StatusRequest
        message etcdserverpb.StatusResponse
        1 header etcdserverpb.ResponseHeader
        2 version string
        3 dbSize int64
        4 leader uint64
        5 raftIndex uint64
        6 raftTerm uint64
        7 raftAppliedIndex uint64
        8 errors *string
        9 dbSizeInUse int64
        10 isLearner bool
        11 storageVersion string
        12 dbSizeQuota int64
        13 downgradeInfo etcdserverpb.DowngradeInfo
        message etcdserverpb.DowngradeInfo
        1 enabled bool
        2 targetVersion string
        method /etcdserverpb.Maintenance/Status etcdserverpb.StatusRequest etcdserverpb.StatusResponse
        message etcdserverpb.DefragmentRequest
        message etcdserverpb.DefragmentResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Maintenance/Defragment etcdserverpb.DefragmentRequest etcdserverpb.DefragmentResponse
        message etcdserverpb.HashRequest
        message etcdserverpb.HashResponse
        1 header etcdserverpb.ResponseHeader
        2 hash uint32
        method /etcdserverpb.Maintenance/Hash etcdserverpb.HashRequest etcdserverpb.HashResponse
        message etcdserverpb.HashKVRequest
        1 revision int64
        message etcdserverpb.HashKVResponse
        1 header etcdserverpb.ResponseHeader
        2 hash uint32
        3 compact_revision int64
        4 hash_revision int64
        method /etcdserverpb.Maintenance/HashKV etcdserverpb.HashKVRequest etcdserverpb.HashKVResponse
        message etcdserverpb.SnapshotRequest
        message etcdserverpb.SnapshotResponse
        1 header etcdserverpb.ResponseHeader
        2 remaining_bytes uint64
        3 blob bytes
        4 version string
        method /etcdserverpb.Maintenance/Snapshot etcdserverpb.SnapshotRequest etcdserverpb.SnapshotResponse
        message etcdserverpb.MoveLeaderRequest
        1 targetID uint64
        message etcdserverpb.MoveLeaderResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Maintenance/MoveLeader etcdserverpb.MoveLeaderRequest etcdserverpb.MoveLeaderResponse
        message etcdserverpb.DowngradeRequest
        1 action etcdserverpb.DowngradeRequest.DowngradeAction
        2 version string
        enum etcdserverpb.DowngradeRequest.DowngradeAction
        0 VALIDATE
        1 ENABLE
        2 CANCEL
        message etcdserverpb.DowngradeResponse
        1 header etcdserverpb.ResponseHeader
        2 version string
        method /etcdserverpb.Maintenance/Downgrade etcdserverpb.DowngradeRequest etcdserverpb.DowngradeResponse
        message etcdserverpb.AuthEnableRequest
        message etcdserverpb.AuthEnableResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/AuthEnable etcdserverpb.AuthEnableRequest etcdserverpb.AuthEnableResponse
        message etcdserverpb.AuthDisableRequest
        message etcdserverpb.AuthDisableResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/AuthDisable etcdserverpb.AuthDisableRequest etcdserverpb.AuthDisableResponse
        message etcdserverpb.AuthStatusRequest
        message etcdserverpb.AuthStatusResponse
        1 header etcdserverpb.ResponseHeader
        2 enabled bool
        3 authRevision uint64
        method /etcdserverpb.Auth/AuthStatus etcdserverpb.AuthStatusRequest etcdserverpb.AuthStatusResponse
        message etcdserverpb.AuthenticateRequest
        1 name string
        2 password string
        message etcdserverpb.AuthenticateResponse
        1 header etcdserverpb.ResponseHeader
        2 token string
        method /etcdserverpb.Auth/Authenticate etcdserverpb.AuthenticateRequest etcdserverpb.AuthenticateResponse
        message etcdserverpb.AuthUserAddRequest
        1 name string
        2 password string
        3 options authpb.UserAddOptions
        4 hashedPassword string
        message authpb.UserAddOptions
        1 no_password bool
        message etcdserverpb.AuthUserAddResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/UserAdd etcdserverpb.AuthUserAddRequest etcdserverpb.AuthUserAddResponse
        message etcdserverpb.AuthUserGetRequest
        1 name string
        message etcdserverpb.AuthUserGetResponse
        1 header etcdserverpb.ResponseHeader
        2 roles *string
        method /etcdserverpb.Auth/UserGet etcdserverpb.AuthUserGetRequest etcdserverpb.AuthUserGetResponse
        message etcdserverpb.AuthUserListRequest
        message etcdserverpb.AuthUserListResponse
        1 header etcdserverpb.ResponseHeader
        2 users *string
        method /etcdserverpb.Auth/UserList etcdserverpb.AuthUserListRequest etcdserverpb.AuthUserListResponse
        message etcdserverpb.AuthUserDeleteRequest
        1 name string
        message etcdserverpb.AuthUserDeleteResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/UserDelete etcdserverpb.AuthUserDeleteRequest etcdserverpb.AuthUserDeleteResponse
        message etcdserverpb.AuthUserChangePasswordRequest
        1 name string
        2 password string
        3 hashedPassword string
        message etcdserverpb.AuthUserChangePasswordResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/UserChangePassword etcdserverpb.AuthUserChangePasswordRequest etcdserverpb.AuthUserChangePasswordResponse
        message etcdserverpb.AuthUserGrantRoleRequest
        1 user string
        2 role string
        message etcdserverpb.AuthUserGrantRoleResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/UserGrantRole etcdserverpb.AuthUserGrantRoleRequest etcdserverpb.AuthUserGrantRoleResponse
        message etcdserverpb.AuthUserRevokeRoleRequest
        1 name string
        2 role string
        message etcdserverpb.AuthUserRevokeRoleResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/UserRevokeRole etcdserverpb.AuthUserRevokeRoleRequest etcdserverpb.AuthUserRevokeRoleResponse
        message etcdserverpb.AuthRoleAddRequest
        1 name string
        message etcdserverpb.AuthRoleAddResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/RoleAdd etcdserverpb.AuthRoleAddRequest etcdserverpb.AuthRoleAddResponse
        message etcdserverpb.AuthRoleGetRequest
        1 role string
        message etcdserverpb.AuthRoleGetResponse
        1 header etcdserverpb.ResponseHeader
        2 perm *authpb.Permission
        message authpb.Permission
        1 permType authpb.Permission.Type
        2 key bytes
        3 range_end bytes
        enum authpb.Permission.Type
        0 READ
        1 WRITE
        2 READWRITE
        method /etcdserverpb.Auth/RoleGet etcdserverpb.AuthRoleGetRequest etcdserverpb.AuthRoleGetResponse
        message etcdserverpb.AuthRoleListRequest
        message etcdserverpb.AuthRoleListResponse
        1 header etcdserverpb.ResponseHeader
        2 roles *string
        method /etcdserverpb.Auth/RoleList etcdserverpb.AuthRoleListRequest etcdserverpb.AuthRoleListResponse
        message etcdserverpb.AuthRoleDeleteRequest
        1 role string
        message etcdserverpb.AuthRoleDeleteResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/RoleDelete etcdserverpb.AuthRoleDeleteRequest etcdserverpb.AuthRoleDeleteResponse
        message etcdserverpb.AuthRoleGrantPermissionRequest
        1 name string
        2 perm authpb.Permission
        message etcdserverpb.AuthRoleGrantPermissionResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/RoleGrantPermission etcdserverpb.AuthRoleGrantPermissionRequest etcdserverpb.AuthRoleGrantPermissionResponse
        message etcdserverpb.AuthRoleRevokePermissionRequest
        1 role string
        2 key bytes
        3 range_end bytes
        message etcdserverpb.AuthRoleRevokePermissionResponse
        1 header etcdserverpb.ResponseHeader
        method /etcdserverpb.Auth/RoleRevokePermission etcdserverpb.AuthRoleRevokePermissionRequest etcdserverpb.AuthRoleRevokePermissionResponse
        message v3lockpb.LockRequest
        1 name bytes
        2 lease int64
        message v3lockpb.LockResponse
        1 header etcdserverpb.ResponseHeader
        2 key bytes
        method /v3lockpb.Lock/Lock v3lockpb.LockRequest v3lockpb.LockResponse
        message v3lockpb.UnlockRequest
        1 key bytes
        message v3lockpb.UnlockResponse
        1 header etcdserverpb.ResponseHeader
        method /v3lockpb.Lock/Unlock v3lockpb.UnlockRequest v3lockpb.UnlockResponse
        message v3electionpb.CampaignRequest
        1 name bytes
        2 lease int64
        3 value bytes
        message v3electionpb.CampaignResponse
        1 header etcdserverpb.ResponseHeader
        2 leader v3electionpb.LeaderKey
        message v3electionpb.LeaderKey
        1 name bytes
        2 key bytes
        3 rev int64
        4 lease int64
        method /v3electionpb.Election/Campaign v3electionpb.CampaignRequest v3electionpb.CampaignResponse
        message v3electionpb.ProclaimRequest
        1 leader v3electionpb.LeaderKey
        2 value bytes
        message v3electionpb.ProclaimResponse
        1 header etcdserverpb.ResponseHeader
        method /v3electionpb.Election/Proclaim v3electionpb.ProclaimRequest v3electionpb.ProclaimResponse
        message v3electionpb.LeaderRequest
        1 name bytes
        message v3electionpb.LeaderResponse
        1 header etcdserverpb.ResponseHeader
        2 kv mvccpb.KeyValue
        method /v3electionpb.Election/Leader v3electionpb.LeaderRequest v3electionpb.LeaderResponse
        method /v3electionpb.Election/Observe v3electionpb.LeaderRequest v3electionpb.LeaderResponse
        message v3electionpb.ResignRequest
        1 leader v3electionpb.LeaderKey
        message v3electionpb.ResignResponse
        1 header etcdserverpb.ResponseHeader
        method /v3electionpb.Election/Resign v3electionpb.ResignRequest v3electionpb.ResignResponse
        """
}
