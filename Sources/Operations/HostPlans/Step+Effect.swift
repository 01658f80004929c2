extension Step {
    /// What a step does to the host. It decides to which of a plan's four lists the step belongs.
    enum Effect {
        /// The step finds an obstacle before anything depends on it, and leaves nothing that has to be undone.
        case probes
        /// The command can still be rolled back after the step. `Step.undo` says how.
        case reversible
        /// k3s or another member may act on the step's result at once, or after a reboot.
        case irreversible
        /// The step checks, completes or reports the outcome on a host that is serving.
        case verifies
    }

    /// The switch has no default, so that every new step has to be classified.
    var effect: Effect {
        switch self {
        case .tryDirectory, .prepareDirectory, .checkBucket, .sendTestMessage, .tryJoin:
            .probes
        case .start(.k3s), .retireK3s, .blockSQLite, .blockEtcd, .exportEtcd, .removeFromEtcd:
            .irreversible
        case .startMember(.join), .startMember(.forceNewCluster), .startMemberAtNewAddress, .findMembers, .awaitVote,
            .removeMember, .removeStoreOnly, .restore, .setUp:
            .irreversible
        case .mark, .write, .remove, .takeOver, .install, .makeDirectory, .writeAttachment, .fetchSecrets, .put,
            .delete:
            .reversible
        case .enable, .disable, .keepFromBoot, .stop, .start, .startMember, .startVolatileStore, .claimRestore:
            .reversible
        case .moveAsideStore, .placeStore, .moveAsideK3s, .moveAsideK3sKeys, .moveAsideManifests, .moveAsideEtcd,
            .saveEtcd,
            .importSQLite, .importEtcd, .exportSQLite, .unblockSQLite, .unblockEtcd, .giveUpHistories:
            .reversible
        case .checkClosed, .checkK3s, .releaseFinalizers, .recordServer, .trialRestore, .invite, .inviteStoreOnly,
            .awaitMoved, .report:
            .verifies
        }
    }
}
