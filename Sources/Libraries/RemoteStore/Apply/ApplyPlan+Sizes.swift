import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import SwiftProtobuf

/// Finds the writes that the server would refuse for their size.
///
/// No call reports a server's `--max-request-bytes`. The plan therefore sends a trial request of the same size that
/// changes nothing: the deletion of a key that no object can have. The trial creates no revision, and needs no room in
/// the quota.
extension ApplyPlan {
    /// Requests up to this size are assumed to fit. Most runs thus need no trial request, which costs the server a
    /// sync.
    private static let smallRequestBytes = 16 << 10

    /// One line for each object that is too large to be written.
    func oversizedObjects() async throws -> [String] {
        let writes = try steps.filter { ($0.value?.count ?? 0) > Self.smallRequestBytes / 2 }.map { step in
            (step: step, bytes: try Self.request(for: [step]).serializedData().count)
        }

        var problems: [String] = []
        for (step, bytes) in writes.sorted(by: { $0.bytes > $1.bytes }) {
            guard let refusal = try await refusal(ofBytes: bytes, near: step.change.key) else { break }

            let message =
                "\(step.change.title) is too large: with the copy of its manifest that apply keeps in an "
                + "annotation, it needs a --max-request-bytes above \(bytes) (\(refusal))"
            problems.append(step.index.map { manifests[$0].problem("", message) } ?? message)
        }
        return problems
    }

    /// The server's reason to refuse one transaction with all steps for its size or its number of operations; nil if
    /// it fits.
    func atomicSizeRefusal() async throws -> String? {
        guard let write = steps.first(where: { $0.change.action != .unchanged }) else { return nil }

        var request = Self.request(for: steps)
        let bytes = try request.serializedData().count

        // The comparisons alone change nothing, and they are the longest list of the transaction.
        request.success = []
        request.failure = []
        do throws(ClientError) { _ = try await store.storage.client.txn(request) } catch {
            if error.message.contains("too many operations") { return error.message }
            if error.code == .unavailable || error.code == .deadlineExceeded { throw ObjectStoreError(error) }
        }

        return try await refusal(ofBytes: bytes, near: write.change.key)
    }

    /// Sends a trial request of this size. Returns the server's message if it refuses the size, and otherwise nil.
    private func refusal(ofBytes bytes: Int, near key: String) async throws(ObjectStoreError) -> String? {
        guard bytes > Self.smallRequestBytes else { return nil }

        var trial = Etcdserverpb_DeleteRangeRequest()
        // The field's tag and length take four bytes.
        trial.key = Data(key.utf8) + Data(count: max(1, bytes - key.utf8.count - 4))

        do throws(ClientError) {
            _ = try await store.storage.client.deleteRange(trial)
            return nil
        } catch {
            if error.isTooLarge { return error.message }
            // Servers check the size first, so another refusal means that the size fits. For example, the user may lack
            // the right to write, and kine does not implement this call.
            guard error.code == .unavailable || error.code == .deadlineExceeded else { return nil }
            throw ObjectStoreError(error)
        }
    }
}
