extension Step {
    /// How a rollback undoes a step. `StepRunner` and the tests' model of a host both follow it.
    package enum Undo: Equatable, Sendable {
        /// The file gets its earlier content back, or is removed if it did not exist.
        case file(HostFile)
        /// As `file`, for a file that does not belong to martletctl.
        case path(String)
        /// The unit is enabled and started as it was before the command.
        case unit(Unit)
        /// The block of k3s' datastore is placed again if it existed.
        case block(K3sDatastore)
        /// The step records its own undo, because only it knows what it has moved or opened.
        case recordedByStep
        /// The step writes to a new store, which the undo of an earlier `moveAsideStore` removes.
        case withNewStore
        /// The step's result stays, and does no harm.
        case unneeded
        /// The step is irreversible.
        case impossible
    }

    /// The switch has no default, so that every new step gets an undo, or a reason why it needs none.
    package var undo: Undo {
        switch self {
        // The keys stay, because a backup may already be encrypted for a new key.
        case .write(.identity, _), .write(.recovery, _): .unneeded

        case .mark: .file(.unfinished)
        case .write(let file, _), .remove(let file): .file(file)
        case .fetchSecrets: .file(.inheritance)
        case .takeOver(_, let path), .writeAttachment(let path, _), .install(let path, _): .path(path)

        // Some starts are irreversible, but are still rolled back if they fail without an effect.
        case .enable(let unit), .disable(let unit), .keepFromBoot(let unit), .stop(let unit), .start(let unit):
            .unit(unit)
        case .startMember: .unit(.martlet)
        case .startVolatileStore: .unit(.volatileStore)

        case .unblockSQLite: .block(.sqlite)
        case .unblockEtcd: .block(.etcd)

        case .moveAsideStore, .placeStore, .moveAsideK3s, .moveAsideK3sKeys, .moveAsideManifests, .moveAsideEtcd,
            .exportSQLite, .claimRestore:
            .recordedByStep
        case .importSQLite, .importEtcd, .giveUpHistories: .withNewStore

        // The value is the public half of a key that stays, or the origin of the store's data. Both remain true.
        case .put: .unneeded
        // The key belongs to a used join code, or to the volatile store, which writes it again when it starts.
        // A restore deletes keys only after its point of no return.
        case .delete: .unneeded
        // An empty directory and an additional snapshot change nothing for k3s.
        case .makeDirectory, .prepareDirectory, .saveEtcd: .unneeded
        // These probes leave nothing behind.
        case .tryDirectory, .checkBucket, .sendTestMessage, .tryJoin: .unneeded
        // These steps come after the changes, when nothing is rolled back any more.
        case .checkClosed, .checkK3s, .releaseFinalizers, .recordServer, .trialRestore, .invite, .inviteStoreOnly,
            .awaitMoved, .report:
            .unneeded

        case .retireK3s, .blockSQLite, .blockEtcd, .exportEtcd, .removeFromEtcd, .startMemberAtNewAddress,
            .findMembers, .awaitVote, .removeMember, .removeStoreOnly, .restore, .setUp:
            .impossible
        }
    }
}
