import MartletEtcdAPI
import SwiftProtobuf

/// A response with a header.
protocol ResponseMessage: Message, CustomDebugStringConvertible {
    var header: Etcdserverpb_ResponseHeader { get set }
}

extension Etcdserverpb_RangeResponse: ResponseMessage {}
extension Etcdserverpb_PutResponse: ResponseMessage {}
extension Etcdserverpb_DeleteRangeResponse: ResponseMessage {}
extension Etcdserverpb_TxnResponse: ResponseMessage {}
extension Etcdserverpb_CompactionResponse: ResponseMessage {}
extension Etcdserverpb_LeaseGrantResponse: ResponseMessage {}
extension Etcdserverpb_LeaseRevokeResponse: ResponseMessage {}
extension Etcdserverpb_LeaseTimeToLiveResponse: ResponseMessage {}
extension Etcdserverpb_LeaseLeasesResponse: ResponseMessage {}
extension Etcdserverpb_HashKVResponse: ResponseMessage {}
