import MartletPrimitives
package import MartletTransport
package import MartletWire

extension RPCPath {
    private static let all = MartletWire.RPCMethod.table.map { method in
        RPCPath(immortal: String(decoding: method.path.array, as: UTF8.self))
    }

    /// The path of a method of the API.
    package init(_ method: MartletWire.RPCMethod) { self = Self.all[method.rawValue] }
}
