extension ObjectCollection {
    /// Reads an object, applies `change`, and stores the result. Repeats all of it if another write came first. Returns
    /// the stored object. An unchanged object is not written, unless there is a time to live, which then starts again.
    /// A changed object without a time to live no longer expires. An unchanged one keeps the expiry that it had.
    ///
    /// ```swift
    /// try await widgets.guaranteedUpdate("first", namespace: "default") { $0.size += 1 }
    /// ```
    ///
    /// `change` may run several times. An error that it throws ends the update. Throws `notFound` if the object does
    /// not exist, and `conflict` if it does not meet the preconditions.
    @discardableResult
    public func guaranteedUpdate(
        _ name: String, namespace: String? = nil, preconditions: Preconditions = Preconditions(),
        timeToLive: Duration? = nil, change: (inout Object) async throws -> Void
    ) async throws -> Object {
        let key = try store.layout.key(resource, namespace: namespace, name: name)
        return try await update(key, preconditions, timeToLive) { stored in
            guard var object = stored else { throw notFound(key) }
            try await change(&object)
            return object
        }
    }

    /// Like `guaranteedUpdate`, for an object that may not exist yet. `change` then receives nil, and its result is
    /// created.
    @discardableResult
    public func createOrUpdate(
        _ name: String, namespace: String? = nil, preconditions: Preconditions = Preconditions(),
        timeToLive: Duration? = nil, change: (Object?) async throws -> Object
    ) async throws -> Object {
        let key = try store.layout.key(resource, namespace: namespace, name: name)
        return try await update(key, preconditions, timeToLive, change: change)
    }

    /// Replaces the object of the same name. If `object` has a resource version or a uid, the stored object must have
    /// the same one; otherwise the call throws `conflict`. So an update never overwrites a change that the caller has
    /// not read.
    @discardableResult
    public func update(_ object: Object) async throws(ObjectStoreError) -> Object {
        let identity = codec.identity(of: object)
        let key = try store.layout.key(resource, namespace: identity.namespace, name: identity.name)
        let preconditions = Preconditions(uid: identity.uid, resourceVersion: identity.resourceVersion)
        do {
            return try await update(key, preconditions, nil) { stored in
                if stored == nil { throw notFound(key) }
                return object
            }
        } catch {
            throw (error as? ObjectStoreError) ?? ObjectStoreError(.other, "\(error)", key: key)
        }
    }

    /// The loop of all three calls: reads, changes and writes the object, and starts again if another write came first.
    /// `change` must return an object with the same name.
    private func update(
        _ key: String, _ preconditions: Preconditions, _ timeToLive: Duration?,
        change: (Object?) async throws -> Object
    ) async throws -> Object {
        var known = try await store.storage.get(key).record
        for _ in 0..<Self.attemptsMax {
            let stored = try known.map { record throws(ObjectStoreError) in try decode(record) }
            if let stored {
                try check(preconditions, stored, key)
            } else if preconditions != Preconditions() {
                throw notFound(key)
            }

            var object = try await change(stored)
            let identity = codec.identity(of: object)
            let newKey = try store.layout.key(resource, namespace: identity.namespace, name: identity.name)
            guard newKey.hasSameBytes(as: key) else {
                throw ObjectStoreError(.invalid, "an update may not change name or namespace", key: key)
            }

            if let stored {
                codec.prepareForUpdate(&object, from: stored)
            } else {
                codec.prepareForCreation(&object)
            }

            let value = try encode(object, key)
            if let known, known.value == value, timeToLive == nil { return try decode(known) }
            switch try await put(key, value, expected: known?.modRevision ?? 0, timeToLive) {
            case .done(let revision): return try decode(key, value, revision)
            case .differs(let current, _): known = current
            }
        }

        throw ObjectStoreError(.conflict, "gave up: every attempt conflicted with another write", key: key)
    }
}
