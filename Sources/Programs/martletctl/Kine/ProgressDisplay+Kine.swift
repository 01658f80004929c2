import MartletKine

extension ProgressDisplay {
    var kine: KineProgress { KineProgress { self.update($0, done: $1, total: $2, unit: $3) } }
}
