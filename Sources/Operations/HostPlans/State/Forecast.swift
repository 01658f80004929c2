import MartletPrimitives

/// `join` and `restore` bring the data and the secrets, and then continue with the steps of `setup`. They plan that
/// second half beforehand, on the facts that they expect, so that `--dry-run` shows it and foreseeable refusals come
/// before the first change.
///
/// When its turn comes, the second half is planned once more on the real facts, exactly as after an interruption. Only
/// then are a joining host's secrets known.
extension HostPlan {
    /// Appends the second half.
    ///
    /// - Parameters:
    ///   - store: The store that the steps so far will leave.
    ///   - secrets: The content that `HostFile.inheritance` will have.
    mutating func goOnAsSetup(
        _ request: SetupRequest, with store: StoreFacts, secrets: RecoveryFile, on host: HostFacts
    ) throws(PlanRefusal) {
        var expected = host
        for step in steps { expected.expect(step) }
        expected.store = store
        expected.files[.inheritance] = secrets.text
        expected.keys[.inheritance] = secrets.keys

        steps.append(.setUp(request, expected: try HostPlan.setup(request, on: expected).steps))
    }
}

extension HostFacts {
    /// Notes a step's effect on files and units.
    fileprivate mutating func expect(_ step: Step) {
        switch step {
        case .mark(let mark): files[.unfinished] = mark?.text
        case .write(let file, let text): files[file] = text
        case .remove(let file): files[file] = nil
        case .writeAttachment(let path, let text): attachments[path] = text
        case .takeOver(let names, let file):
            for index in handMade.indices where handMade[index].file == file {
                for name in names { handMade[index].settings[name] = nil }
            }
        case .placeStore(let directory):
            disks = DiskFacts()
            disks.storeTarget = directory
        case .enable(let unit): enabled.insert(unit)
        case .disable(let unit):
            enabled.remove(unit)
            running.remove(unit)
        case .stop(let unit): running.remove(unit)
        case .retireK3s: expect(.disable(.k3s))
        case .keepFromBoot(let unit): enabled.remove(unit)
        case .start(let unit): running.insert(unit)
        case .startVolatileStore: running.insert(.volatileStore)
        case .startMember, .startMemberAtNewAddress, .findMembers:
            running.insert(.martlet)
            takenPorts = []
        case .install(let path, let content):
            if checksums[path] == nil { note(file: path, content) }

        // The caller of `goOnAsSetup` supplies the store and the secrets that these steps leave.
        case .moveAsideStore, .importSQLite, .importEtcd, .restore, .giveUpHistories, .put, .delete, .awaitVote,
            .fetchSecrets, .removeMember, .removeStoreOnly, .recordServer:
            break

        // These steps change nothing that the plan of `setup` reads.
        case .makeDirectory, .tryDirectory, .prepareDirectory, .claimRestore, .checkBucket, .sendTestMessage, .tryJoin,
            .checkClosed, .checkK3s, .releaseFinalizers, .trialRestore, .invite, .inviteStoreOnly, .awaitMoved, .report:
            break

        case .moveAsideK3s, .moveAsideK3sKeys, .moveAsideManifests, .moveAsideEtcd, .blockSQLite, .unblockSQLite,
            .blockEtcd, .unblockEtcd, .exportSQLite, .exportEtcd, .saveEtcd, .removeFromEtcd, .setUp:
            invariantFailed("only the second half of a command changes k3s' data")
        }
    }
}
