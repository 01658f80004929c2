extension ObjectCollection {
    /// Changes an object through a Swift type, and keeps the stored fields that the type does not declare.
    ///
    /// ```swift
    /// try await deployments.patch("web", namespace: "shop") { $0.spec.replicas = 5 }
    /// ```
    ///
    /// Like ``guaranteedUpdate(_:namespace:preconditions:timeToLive:change:)``, it runs `change` again if another write
    /// came first. The generation increases if anything but the metadata and the status changes.
    ///
    /// The elements of a list are recognised by their content, their name or their position. If that leaves open to
    /// which element some undeclared fields belong, the call throws `invalid` and writes nothing.
    @discardableResult
    public func patch<Value>(
        _ name: String, namespace: String? = nil, preconditions: Preconditions = Preconditions(),
        timeToLive: Duration? = nil, change: (inout Value) async throws -> Void
    ) async throws -> Value where Codec == TypedCodec<Value> {
        let key = try store.key(resource, namespace: namespace, name: name)
        func typed(_ object: Unstructured) throws -> Value {
            try decode(key, object.fields.bytes, object.resourceVersion?.rawValue ?? 0)
        }
        func fields(of value: Value) throws -> JSONValue {
            try JSONValue(parsing: store.objects(resource, codec: TypedCodec<Value>()).encode(value, key))
        }

        let objects = store.objects(resource, codec: UnstructuredCodec(format: codec.format))
        let result = try await objects.guaranteedUpdate(
            name, namespace: namespace, preconditions: preconditions, timeToLive: timeToLive
        ) { stored in
            var value = try typed(stored)
            let before = try fields(of: value)
            try await change(&value)

            stored.fields = try PartialUpdate.apply(from: before, to: fields(of: value), on: stored.fields)
        }
        return try typed(result)
    }
}
