import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO

/// The user for whom root works in a data directory.
///
/// The service's user can put symlinks into its directory, and must not choose what root overwrites. So a command acts
/// as that user there: the kernel checks every path, and new files belong to the service.
///
/// Root keeps its access only where the user's would not do: if the user owns only a part of the directory, or cannot
/// get to it. A symlink of the user to somebody else's file ends the first exception.
package struct DirectoryOwner: Sendable {
    /// Nil if the thread keeps its own access.
    private var account: FileAccount?
    /// Replaces the account if root lacks CAP_SETUID, as in a container that has only the capabilities for files.
    private var handover: FileHandover?

    package init(of directory: DataDirectory) {
        guard FileAccount.isRoot else { return }

        let layout: DataLayout = directory.layout
        // The user could make a symlink lead to another user's file, so paths that follow one come last.
        var member = stat()
        _ = lstat(layout.member, &member)
        let others: [stat] = [layout.directory, layout.member, layout.store, layout.earlierStore].compactMap(status)
        guard let owner = ([member] + others).first(where: { $0.st_uid != 0 }) else { return }

        var survey = OwnershipSurvey(user: owner.st_uid)
        var roots: [String] = [layout.directory]
        if !directory.logFlag.isEmpty { roots.append(Self.nearestExisting(directory.logFlag)) }
        for root in roots { survey.visit(root, in: AT_FDCWD, path: root) }

        var account = FileAccount(user: owner.st_uid, group: owner.st_gid)
        if survey.needsRoot, !survey.hasForeignLink {
            // Such a member runs as root, as in a container on a user's directory.
            if member.st_uid == 0, status(of: layout.store)?.st_uid == 0 { return }
            account.privilege = .everything
        } else if !Self.canReach(layout.directory, as: account) {
            account.privilege = .reading
        }

        // The kernel ignores a change of the user that it does not permit.
        if account.act({ FileAccount.isRoot }) {
            handover = FileHandover(of: directory, user: owner.st_uid, group: owner.st_gid)
        } else {
            self.account = account
        }
    }

    /// True if root acts for another user.
    package var isOtherUser: Bool { account != nil }

    /// The user whose right to write limits `act`.
    var writer: uid_t {
        guard let account, account.privilege != .everything else { return geteuid() }
        return account.user
    }

    /// Runs `body` as the owner. It affects only the calling thread.
    package func act<Result, Failure>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        if let handover { return try handover.after(body) }
        guard let account else { return try body() }
        return try account.act(body)
    }

    /// Returns false for a directory below one that is closed to the user, such as a copy in `/root`.
    private static func canReach(_ path: String, as account: FileAccount) -> Bool {
        let paths: [String] = [path, SystemFileSystem().resolved(path)]
        return account.act { paths.allSatisfy { status(of: $0) != nil } }
    }

    private static func nearestExisting(_ path: String) -> String {
        let parent: String = parentDirectory(of: path)
        guard (try? SystemFileSystem().kind(of: path)) == nil, parent != path else { return path }
        return nearestExisting(parent)
    }
}

/// Finds out who owns a member's files. It works on open directories, so that the user cannot pass off another
/// directory by exchanging a name meanwhile.
private struct OwnershipSurvey {
    private static let directoryNames: Set<String> = ["member", "snap", "wal", "store"]
    private static let fileNames: Set<String> = ["lock", "db", "data.mdb", "restore.part", "synced.mark"]
    private static let depthMax = 2

    let user: uid_t
    var needsRoot = false
    var hasForeignLink = false

    mutating func visit(_ name: String, in parent: Int32, path: String, depth: Int = 0) {
        var entry = stat()
        guard fstatat(parent, name, &entry, AT_SYMLINK_NOFOLLOW) == 0 else { return }

        let isLink: Bool = entry.st_mode & S_IFMT == S_IFLNK
        if isLink, entry.st_uid != 0 { return noteLink(at: path) }

        guard depth == 0 || Self.directoryNames.contains(name) else {
            let isMemberFile: Bool = Self.fileNames.contains(name) || name.hasSuffix(".wal")
            if isMemberFile, !isLink, entry.st_uid == 0 { needsRoot = true }
            return
        }

        var flags: Int32 = O_RDONLY | O_DIRECTORY | O_CLOEXEC
        if !isLink { flags |= O_NOFOLLOW }
        guard depth <= Self.depthMax, case let directory = openat(parent, name, flags), directory >= 0 else { return }
        defer { close(directory) }

        guard fstat(directory, &entry) == 0 else { return }

        // An administrator's own directory may hold a copy of the service's files.
        let isOfThirdUser: Bool = depth == 0 && entry.st_uid != user
        if entry.st_uid == 0 || isOfThirdUser { needsRoot = true }
        for child in (try? SystemFileSystem().list(path)) ?? [] {
            visit(child, in: directory, path: "\(path)/\(child)", depth: depth + 1)
        }
    }

    private mutating func noteLink(at path: String) {
        // The server creates these for the paths of earlier releases. Their targets are visited anyway.
        let ownTargets: [String?] = ["member/wal", "../member/snap/db", "../member/snap/damaged"]
        guard !ownTargets.contains(SystemFileSystem().linkTarget(path)) else { return }

        if status(of: path)?.st_uid != user { hasForeignLink = true }
    }
}

private func status(of path: String) -> stat? {
    var result = stat()
    guard stat(path, &result) == 0 else { return nil }
    return result
}
