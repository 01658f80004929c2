import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// The name under which the tool was started. Scripts that use etcd's names expect etcd's formats and defaults.
enum ToolName: String {
    case martletctl, etcdctl, etcdutl

    static let current =
        ToolName(rawValue: String(ProcessArguments.programPath.split(atByte: "/").last ?? "")) ?? .martletctl
}

/// True if the tool was started as `etcdctl` or `etcdutl`.
var standsInForEtcd: Bool { ToolName.current != .martletctl }
