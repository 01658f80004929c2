import MartletPrimitives
import RemoteStore

/// The reason why a written key is gone again, terminating, or replaced.
enum RemovalCause: Hashable, Comparable {
    /// The object's controller removes such objects in its ordinary work.
    case ordinary
    /// The namespace or definition with this key was deleted again.
    case container(Bytes)
    /// The owner, claim or Service with this key is gone.
    case holder(Bytes)
    /// The object's owner is back, but the garbage collector remembers the owner as deleted.
    case collector
    /// The API server removed the IPAddress as stale, because it saw the address before its Service.
    case addressWasSwept
    /// The token's ServiceAccount, which has this key, is missing or has been replaced.
    case account(Bytes)
    /// Nothing in the store explains the removal, so a client presumably requested it.
    case request
}

extension UndeletePlan {
    /// - Parameter now: The target's present values of `selection.relatedKeys`.
    func causeOfRemoval(of key: Bytes, now: [Bytes: StoredObject]) -> RemovalCause {
        selection.index(of: key).map { cause(of: $0, now, depth: 0) } ?? .request
    }

    private func cause(of index: Int, _ now: [Bytes: StoredObject], depth: Int) -> RemovalCause {
        let object = selection.objects[index]
        let registry = selection.scope.registry
        func stays(_ other: Int) -> Bool {
            now[selection.objects[other].key]?.continues(selection.objects[other]) == true
        }

        let name = object.location?.builtInName ?? ""
        if ["endpoints", "endpointslices", "certificatesigningrequests"].contains(name) { return .ordinary }
        if object.relations?.isDisposable == true { return .ordinary }

        let containers = selection.containers(of: index).map { selection.objects[$0].key }
        if let gone = containers.first(where: { now[$0]?.isTerminating ?? true }) { return .container(gone) }

        let parents = selection.parents[index]
        if let first = parents.first, !parents.contains(where: stays) {
            // The limit ends the walk among objects that own each other.
            let isWritten = fate(of: selection.objects[first].key) == .comesBack && depth < 16
            return isWritten ? cause(of: first, now, depth: depth + 1) : .holder(selection.objects[first].key)
        }

        let isHistory =
            name == "controllerrevisions" || object.relations?.isScaledToZero == true
            || object.relations?.isFinished == true
        if isHistory, object.relations?.hasController == true { return .ordinary }

        if object.relations?.service != nil { return .addressWasSwept }
        if let account = object.accountKey(in: registry), selection.index(of: account).map(stays) != true {
            return .account(account)
        }

        let hasRestoredOwner = object.relations?.ownerUIDs.isEmpty == false && parents.contains(where: hasReturned)
        return hasRestoredOwner ? .collector : .request
    }
}
