import MartletDataTransfer

/// Tells the caller what happens while a source is read or a plan is run.
package struct UndeleteProgress: Sendable {
    package typealias Step = @Sendable (_ name: String, _ done: Int?, _ total: Int?, _ unit: String) -> Void

    private let step: Step
    let warn: @Sendable (String) -> Void

    package init(step: @escaping Step, warn: @escaping @Sendable (String) -> Void) {
        self.step = step
        self.warn = warn
    }

    var transfer: TransferProgress { { update($0, done: $1 == 0 && $2 == nil ? nil : $1, total: $2) } }

    func update(_ name: String, done: Int? = nil, total: Int? = nil, unit: String = "bytes") {
        step(name, done, total, unit)
    }
}
