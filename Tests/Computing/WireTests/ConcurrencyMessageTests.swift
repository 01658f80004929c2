import Foundation
import MartletEtcdAPI
import MartletPrimitives
import SwiftProtobuf
import Testing

@testable import MartletWire

/// The messages of locks and elections, compared with the generated ones.
@Suite struct ConcurrencyMessageTests {
    private let key = Bytes(utf8: "name/1f")
    private let header = ResponseHeader(clusterID: 1, memberID: 2, revision: 3, raftTerm: 4)

    private func bytes(_ message: some Message) throws -> Bytes {
        let bytes: [UInt8] = try message.serializedBytes()
        return Bytes(bytes)
    }

    @Test func requests() throws {
        var lock = V3lockpb_LockRequest()
        lock.name = Data("name".utf8)
        lock.lease = -5
        let decodedLock = try bytes(lock).withUnsafeBytes { try LockRequest(decoding: $0) }
        #expect(decodedLock.name == "name")
        #expect(decodedLock.lease == -5)

        var campaign = V3electionpb_CampaignRequest()
        campaign.name = Data("name".utf8)
        campaign.lease = 31
        campaign.value = Data("value".utf8)
        let decodedCampaign = try bytes(campaign).withUnsafeBytes { try CampaignRequest(decoding: $0) }
        #expect(decodedCampaign.name == "name")
        #expect(decodedCampaign.lease == 31)
        #expect(decodedCampaign.value == "value")

        var proclaim = V3electionpb_ProclaimRequest()
        #expect(try bytes(proclaim).withUnsafeBytes { try ProclaimRequest(decoding: $0) }.leader == nil)

        proclaim.value = Data("value".utf8)
        proclaim.leader.key = Data("name/1f".utf8)
        proclaim.leader.rev = 7
        let decodedProclaim = try bytes(proclaim).withUnsafeBytes { try ProclaimRequest(decoding: $0) }
        #expect(decodedProclaim.leader == LeaderKey(name: Bytes(), key: key, revision: 7, lease: 0))
        #expect(decodedProclaim.value == "value")
    }

    @Test func responses() throws {
        let lock = try V3lockpb_LockResponse(
            serializedBytes: LockResponse(header: header, key: key).encoded().array)
        #expect(lock.key == Data(key.array))
        #expect(lock.header.revision == 3)

        let leader = LeaderKey(name: "name", key: key, revision: 7, lease: 31)
        let campaign = try V3electionpb_CampaignResponse(
            serializedBytes: CampaignResponse(header: header, leader: leader).encoded().array)
        #expect(campaign.leader.rev == 7)
        #expect(campaign.leader.lease == 31)
        #expect(campaign.header.raftTerm == 4)

        let unlock = try V3lockpb_UnlockResponse(serializedBytes: HeaderResponse(header: header).encoded().array)
        #expect(unlock.header.clusterID == 1)
        #expect(unlock.header.memberID == 2)
    }
}
