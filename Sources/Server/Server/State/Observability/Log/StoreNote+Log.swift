import Logging
import MartletMemberCore

extension Logger {
    /// Logs a decision of `StoreTurn`.
    func log(_ note: StoreNote) {
        switch note {
        case .diskFull(let free, let needed):
            error(
                "the disk of the store is full: writes that grow it are refused",
                metadata: ["free-bytes": "\(free)", "needed-bytes": "\(needed)"])
        case .diskHasRoom: info("the disk of the store has free space again")
        case .returnedSpace(let bytes):
            info("returned free space to the file system", metadata: ["bytes": "\(bytes)"])
        case .cannotReturnSpace(let reason):
            warning(
                "the file system cannot give back the space of parts of a file: the store's file keeps its size",
                metadata: ["error": "\(reason)"])
        case .returningSpaceFailed(let reason): error("failed to release disk space", metadata: ["error": "\(reason)"])
        }
    }
}
