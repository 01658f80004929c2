import MartletFakes
import MartletMVCC
import MartletPrimitives

/// A backend with the planted bug `late-applied-index`, which stores each commit's applied index with the next one, or
/// with `forget-failed-commits`.
final class CarelessBackend: Backend, @unchecked Sendable {
    // Only the simulation's thread uses this state, so it needs no lock.
    private let backend: MemoryBackend
    private let bug: PlantedBug?
    /// The applied index of the previous commit, which the next commit stores in place of its own.
    private var late: MetaChange?

    init(_ backend: MemoryBackend, bug: PlantedBug?) {
        self.backend = backend
        self.bug = bug
    }

    func commit(_ batch: PersistBatch) throws(StoreError) {
        var batch = batch
        let key: Bytes = "store/applied"
        if bug == .lateAppliedIndex, let position = batch.meta.lastIndex(where: { $0.key == key }) {
            let current = batch.meta[position]
            if let late { batch.meta[position] = late }
            late = current
        }

        do throws(StoreError) { try backend.commit(batch) } catch {
            guard error == .noSpace, bug == .forgetFailedCommits else { throw error }
        }
    }

    func makeReader() throws(StoreError) -> any BackendReader { try backend.makeReader() }
    var sizes: BackendSizes { backend.sizes }
    var catalog: Catalog { backend.catalog }
    var path: String { backend.path }
    func close() { backend.close() }
}
