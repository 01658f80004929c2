/// What Kubernetes needs of a history. Each property is a case of the area `kubernetes`, whose name is the raw value,
/// so a known deviation from one property hides no other. Causes come before their usual consequences.
enum Property: String, Sendable, CaseIterable {
    case responses = "model-requests-succeed"
    case revisions = "model-revisions-increase"
    case compareAndSwap = "guaranteed-update"
    case singleDeletion = "model-deletes-once"
    case conflicts = "model-conflicts-are-real"
    case leases = "model-leases-expire-on-time"
    case freshReads = "model-reads-are-current"
    case rows = "list-is-what-the-watch-says"
    case counts = "model-counts-and-pages"
    case eventOrder = "etcd-17247-no-duplicates"
    case eventDelivery = "etcd-17529-no-starvation"
    case eventContent = "model-events-match-writes"
    case progress = "progress-every-100-ms"
    case retention = "model-history-is-kept"

    var doc: String {
        switch self {
        case .responses: "Concurrent requests get no unexpected error, and make progress [kubernetes, errors.go]"
        case .revisions: "Each write has its own revision, above all that were seen before [api_guarantees]"
        case .compareAndSwap: "A write succeeds only on the revision that it names [kubernetes, GuaranteedUpdate]"
        case .singleDeletion: "The deletion of a deleted object is a conflict [kubernetes, conditionalDelete]"
        case .conflicts: "A write fails only if the key differs, and gets its current row [kubernetes, store.go]"
        case .leases: "Keys vanish only with their lease, and do so after its TTL [kubernetes, lease_manager.go]"
        case .freshReads: "A read has at least the newest revision that was seen before [api_guarantees]"
        case .rows: "Gets, pages and streams have the rows of their revision [kubernetes, DetectCacheInconsistency]"
        case .counts: "Counts are exact, and a page tells whether more rows follow [kubernetes, GetList]"
        case .eventOrder: "Watches that resume or start in the past get events once, and in order [etcd#17247]"
        case .eventDelivery: "Hundreds of watches catch up under load, and miss no event [etcd#17529]"
        case .eventContent: "An event has the type, value and previous value of its write [kubernetes, event.go]"
        case .progress: "Progress requests every 100 ms get a response, and never too early [etcd#15220]"
        case .retention: "Only compacted revisions are refused as compacted [kubernetes, compact.go]"
        }
    }

    /// What a violation does to a cluster.
    var consequence: String {
        switch self {
        case .responses: "API requests fail or hang, and controllers lose their leader election"
        case .revisions: "watches skip writes, or an acknowledged write is lost"
        case .compareAndSwap: "one client's change silently undoes another's, and two controllers can both lead"
        case .singleDeletion: "two clients are both told that they deleted an object, and both clean up after it"
        case .conflicts: "clients get a false AlreadyExists, NotFound or Conflict, or retry without end"
        case .leases: "objects vanish, or Events and the addresses of dead API servers stay"
        case .freshReads: "controllers act on outdated objects, or an acknowledged write is lost"
        case .rows: "caches have wrong objects, so controllers create duplicates or delete what is in use"
        case .counts: "paged lists end early or fail, so controllers miss objects"
        case .eventOrder: "caches go back to older objects, and deleted objects return"
        case .eventDelivery: "caches stay outdated, and controllers never act on the change"
        case .eventContent: "caches have wrong objects, or the API server stops the watch and all clients list again"
        case .progress: "consistent lists from the API server's cache are outdated, or time out"
        case .retention: "lists and watches fail with 410 Gone, and their clients start again"
        }
    }

    /// Cases that checked the property before the model did. A deviation for one of them applies here too.
    var earlierCases: [String] {
        let watches = [Self.eventOrder.rawValue, Self.eventDelivery.rawValue]
        switch self {
        case .conflicts: return [Self.compareAndSwap.rawValue, "update-conflict", "delete-conflict"]
        case .leases: return ["event-expires", "update-replaces-expiring-lease"]
        case .freshReads: return ["reads-follow-writes", "current-revision"]
        case .counts: return ["count", "count-of-later-page", "list-pages"]
        case .eventOrder, .eventDelivery, .eventContent: return watches
        case .progress: return ["idle-watch-progress"]
        default: return []
        }
    }

    /// The messages of release 0.8.0 for this property, without numbers. Files of deviations may quote them.
    var earlierMessages: [String] {
        switch self {
        case .compareAndSwap: ["the object after updates: expected '', got ''"]
        case .conflicts: ["a failure without the current value", "a failure without a conflict"]
        case .rows: ["the cache at revision is not the list of that revision"]
        case .eventOrder:
            ["revision is split over two responses, or repeated", "revision has an event of one key twice"]
        case .eventDelivery:
            ["revision changed keys, the watch had", "no response on the watch stream within seconds"]
        case .eventContent: ["has the pair of as its previous one, that of was", "the creation at has a previous pair"]
        default: []
        }
    }
}
