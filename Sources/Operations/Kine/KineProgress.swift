import MartletDataTransfer

/// Receives the current step of an import or export, and its figures.
package struct KineProgress: Sendable {
    package typealias Report = @Sendable (_ step: String, _ done: Int?, _ total: Int?, _ unit: String) -> Void

    package static let silent: KineProgress = KineProgress { _, _, _, _ in }

    private let report: Report

    package init(_ report: @escaping Report) { self.report = report }

    func update(_ step: String, done: Int? = nil, total: Int? = nil, unit: String = "bytes") {
        report(step, done, total, unit)
    }

    var transfer: TransferProgress { { self.update($0, done: $1 == 0 && $2 == nil ? nil : $1, total: $2) } }
}
