import Primitives
package import Transport
package import Wire

extension RPCPath {
    private static let all = Wire.RPCMethod.table.map { method in
        RPCPath(immortal: String(decoding: method.path.array, as: UTF8.self))
    }

    /// The path of a method of the API.
    package init(_ method: Wire.RPCMethod) { self = Self.all[method.rawValue] }
}
