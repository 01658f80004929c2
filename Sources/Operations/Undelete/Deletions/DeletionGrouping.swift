import MartletPrimitives

/// Divides the deletions of a history into those that belong together, and drops the routine ones. It has no I/O.
///
/// A deletion that another one caused joins the group of its cause, however late it comes. Deletions without a cause,
/// the *roots*, share a group until there is a pause between them.
struct DeletionGrouping {
    struct Group {
        /// The indices of the roots in `DeletionCauses.endings`, in ascending order.
        var roots: [Int] = []
        /// The indices of all endings in the group, including the roots.
        var members: [Int] = []
        let began: Moment
        /// When the latest member's deletion began, not counting members that followed a pause. Pauses are measured
        /// from here.
        var latest: Moment
        /// The moments at which roots were finally deleted after they had waited for a finalizer.
        var lateEnds: [Moment] = []
        var applications: Set<Int> = []
    }

    /// A root can join only one of this many latest groups.
    private static let openGroupsMax = 8

    let causes: DeletionCauses
    /// The groups, in the order in which they began.
    private(set) var groups: [Group] = []
    private let timeline: Timeline

    /// - Parameter boundary: A root at or after this revision never joins a group that began before it.
    init(_ log: DeletionLog, boundary: Int64 = .max) {
        let causes = DeletionCauses(log)
        self.causes = causes
        timeline = log.timeline

        var groupOfRoot: [Int: Int] = [:]
        func order(_ index: Int) -> (Int64, Int, Int) {
            (causes.endings[index].start.revision, causes.roots[index] == index ? 0 : 1, index)
        }

        for index in causes.endings.indices.sorted(by: { order($0) < order($1) }) {
            let ending = causes.endings[index]
            if causes.roots[index] == index, !causes.isRoutine(index) {
                groupOfRoot[index] = addRoot(index, boundary: boundary)
            }

            guard let group = groupOfRoot[causes.roots[index]] else { continue }
            groups[group].members.append(index)
            let isLate = timeline.isPause(from: groups[group].latest, to: ending.start, beside: causes.locations[index])
            if causes.uninstall(of: index) != nil || !isLate { groups[group].latest = ending.start }
        }
    }

    /// Adds a root to the group that it belongs to, or to a new group. Returns the group's index.
    private mutating func addRoot(_ index: Int, boundary: Int64) -> Int {
        let ending = causes.endings[index]
        let latest = groups.indices.suffix(Self.openGroupsMax)
        // A `helm uninstall` is a new command, so the groups before it are complete.
        let oldest = latest.last { causes.uninstalls.contains(groups[$0].roots[0]) } ?? 0
        let candidates = latest.filter {
            $0 >= oldest && (ending.start.revision < boundary || groups[$0].began.revision >= boundary)
        }

        let found =
            candidates.last { groups[$0].began.revision == ending.start.revision }
            ?? candidates.first { belongs(index, to: groups[$0]) }
        if found == nil { groups.append(Group(began: ending.start, latest: ending.start)) }

        let groupIndex = found ?? (groups.count - 1)
        groups[groupIndex].roots.append(index)
        groups[groupIndex].latest = ending.start
        if let end = ending.finished, end.revision > ending.start.revision { groups[groupIndex].lateEnds.append(end) }
        if let application = ending.application { groups[groupIndex].applications.insert(application) }
        return groupIndex
    }

    /// True if the same command probably deleted this root and the group's roots.
    private func belongs(_ index: Int, to group: Group) -> Bool {
        let ending = causes.endings[index]
        let revision = ending.start.revision
        // A group is restored from the state before it began, so the object must have existed then.
        guard ending.isSeen, ending.id.createRevision < group.began.revision else { return false }

        let isRelated = ending.application.map(group.applications.contains) ?? false
        let followsWithoutPause = !timeline.isPause(
            from: group.latest, to: ending.start, beside: isRelated ? nil : causes.locations[index])

        if causes.uninstalls.contains(index) {
            // A `helm uninstall` begins its own group, unless an operator runs Helm for a custom object that the group
            // is deleting.
            return followsWithoutPause
                && group.roots.contains {
                    causes.locations[$0]?.isCustom == true && causes.endings[$0].isEnding(at: revision)
                }
        }

        if causes.uninstalls.contains(group.roots[0]) {
            let record = group.roots[0]
            let isRunning = causes.endings[record].isEnding(at: revision)
            // An encrypted object does not show its release or its owner.
            if ending.isOpaque {
                return followsWithoutPause
                    || isRunning && causes.locations[index]?.namespace == causes.locations[record]?.namespace
            }

            let lastRootIsContainer =
                group.roots.count > 1 && causes.locations[group.roots[group.roots.count - 1]]?.isContainer == true
            return followsWithoutPause && ending.release == nil
                && (isRunning || lastRootIsContainer || causes.locations[index]?.isContainer == true)
        }

        // Without any clock, a change of the object is the only sign that it was still wanted.
        let hasNoClock = ending.start.seconds == nil && !timeline.hasClock
        let changedSinceGroupBegan = ending.lastChange > group.began.revision
        let isVolume = causes.locations[index]?.builtInName == "persistentvolumes"
        if hasNoClock, changedSinceGroupBegan, !isRelated, !isVolume { return false }

        // A tool that prunes in waves waits for each wave to end.
        return followsWithoutPause
            || isRelated
                && group.lateEnds.contains {
                    $0.revision < revision && !timeline.isPause(from: $0, to: ending.start)
                }
    }
}
