package import MartletEtcdAPI
import MartletTransport
import MartletWire

/// The calls of `etcdserverpb.Auth`. All throw `ClientError` with the server's code and text.
extension EtcdClient {
    /// Asks for a token. A client with `Configuration.credentials` does so by itself.
    package func authenticate(
        _ request: Etcdserverpb_AuthenticateRequest
    ) async throws(ClientError) -> Etcdserverpb_AuthenticateResponse {
        try await unary(.authenticate, request, isRepeatable: true)
    }

    package func authEnable() async throws(ClientError) -> Etcdserverpb_AuthEnableResponse {
        try await unary(.authEnable, Etcdserverpb_AuthEnableRequest(), isRepeatable: false)
    }

    package func authDisable() async throws(ClientError) -> Etcdserverpb_AuthDisableResponse {
        try await unary(.authDisable, Etcdserverpb_AuthDisableRequest(), isRepeatable: false)
    }

    package func authStatus() async throws(ClientError) -> Etcdserverpb_AuthStatusResponse {
        try await unary(.authStatus, Etcdserverpb_AuthStatusRequest(), isRepeatable: true)
    }

    package func userAdd(_ request: Etcdserverpb_AuthUserAddRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserAddResponse
    {
        try await unary(.authUserAdd, request, isRepeatable: false)
    }

    package func userGet(_ request: Etcdserverpb_AuthUserGetRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserGetResponse
    {
        try await unary(.authUserGet, request, isRepeatable: true)
    }

    package func userList() async throws(ClientError) -> Etcdserverpb_AuthUserListResponse {
        try await unary(.authUserList, Etcdserverpb_AuthUserListRequest(), isRepeatable: true)
    }

    package func userDelete(_ request: Etcdserverpb_AuthUserDeleteRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserDeleteResponse
    {
        try await unary(.authUserDelete, request, isRepeatable: false)
    }

    package func userChangePassword(_ request: Etcdserverpb_AuthUserChangePasswordRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserChangePasswordResponse
    {
        try await unary(.authUserChangePassword, request, isRepeatable: false)
    }

    package func userGrantRole(_ request: Etcdserverpb_AuthUserGrantRoleRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserGrantRoleResponse
    {
        try await unary(.authUserGrantRole, request, isRepeatable: false)
    }

    package func userRevokeRole(_ request: Etcdserverpb_AuthUserRevokeRoleRequest) async throws(ClientError)
        -> Etcdserverpb_AuthUserRevokeRoleResponse
    {
        try await unary(.authUserRevokeRole, request, isRepeatable: false)
    }

    package func roleAdd(_ request: Etcdserverpb_AuthRoleAddRequest) async throws(ClientError)
        -> Etcdserverpb_AuthRoleAddResponse
    {
        try await unary(.authRoleAdd, request, isRepeatable: false)
    }

    package func roleGet(_ request: Etcdserverpb_AuthRoleGetRequest) async throws(ClientError)
        -> Etcdserverpb_AuthRoleGetResponse
    {
        try await unary(.authRoleGet, request, isRepeatable: true)
    }

    package func roleList() async throws(ClientError) -> Etcdserverpb_AuthRoleListResponse {
        try await unary(.authRoleList, Etcdserverpb_AuthRoleListRequest(), isRepeatable: true)
    }

    package func roleDelete(_ request: Etcdserverpb_AuthRoleDeleteRequest) async throws(ClientError)
        -> Etcdserverpb_AuthRoleDeleteResponse
    {
        try await unary(.authRoleDelete, request, isRepeatable: false)
    }

    package func roleGrantPermission(_ request: Etcdserverpb_AuthRoleGrantPermissionRequest) async throws(ClientError)
        -> Etcdserverpb_AuthRoleGrantPermissionResponse
    {
        try await unary(.authRoleGrantPermission, request, isRepeatable: false)
    }

    package func roleRevokePermission(_ request: Etcdserverpb_AuthRoleRevokePermissionRequest) async throws(ClientError)
        -> Etcdserverpb_AuthRoleRevokePermissionResponse
    {
        try await unary(.authRoleRevokePermission, request, isRepeatable: false)
    }
}
