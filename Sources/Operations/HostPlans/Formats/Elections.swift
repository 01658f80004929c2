import MartletPrimitives

/// The timers with which the controllers of one k3s server elect their leaders.
///
/// Format: the choice or `-`, and then `LEASE/DEADLINE/RETRY` in seconds for each of `components`, separated by spaces.
package struct Elections: Equatable, Sendable {
    /// The values of `--election-timers`.
    package enum Choice: String, CaseIterable, Sendable {
        case patient, kubernetes
    }

    struct Timers: Equatable, Sendable {
        static let kubernetes: Timers = Timers(lease: 15, deadline: 10, retry: 2)
        /// These timers can be mixed safely with either `kubernetes` or `patient`.
        static let transitional: Timers = Timers(lease: 60, deadline: 10, retry: 2)
        static let patient: Timers = Timers(lease: 60, deadline: 40, retry: 10)

        /// The Lease duration, the renew deadline and the retry period, in seconds.
        let lease: Int
        let deadline: Int
        let retry: Int

        /// The longest time for which a leader acts after its last renewal.
        var hold: Int { retry + deadline }

        var arguments: [String] { zip(Elections.flags, [lease, deadline, retry]).map { "\($0)=\($1)s" } }
    }

    static let components: [String] = [
        "kube-controller-manager-arg", "kube-scheduler-arg", "kube-cloud-controller-manager-arg",
    ]
    static let flags: [String] = [
        "leader-elect-lease-duration", "leader-elect-renew-deadline", "leader-elect-retry-period",
    ]

    /// Nil for a server that was set up before `--election-timers` existed. It keeps Kubernetes' timers.
    package var choice: Choice?
    var timers: [Timers] = components.map { _ in .kubernetes }

    package init() {}

    /// - Parameter arguments: Returns the arguments that a component gets.
    init(_ choice: Choice?, arguments: (String) -> [String]) {
        self.choice = choice
        timers = Self.components.map { component in
            func seconds(_ index: Int, otherwise: Int) -> Int {
                let given: String? = arguments(component).last { Self.flag(of: $0) == Self.flags[index] }
                let value: GoDuration? = given.flatMap { GoDuration(String($0.drop { $0 != "=" }.dropFirst())) }
                return value.map { Int($0.seconds.rounded(.up)) } ?? otherwise
            }

            let usual: Timers = .kubernetes
            return Timers(
                lease: seconds(0, otherwise: usual.lease), deadline: seconds(1, otherwise: usual.deadline),
                retry: seconds(2, otherwise: usual.retry))
        }
    }

    init?(text: String) {
        let words: [Substring] = text.split(separator: " ")
        let numbers: [[Int]] = words.dropFirst().map { $0.split(atByte: "/").compactMap { Int($0) } }
        guard numbers.count == Self.components.count, numbers.allSatisfy({ $0.count == 3 }) else { return nil }

        choice = Choice(rawValue: String(words[0]))
        timers = numbers.map { Timers(lease: $0[0], deadline: $0[1], retry: $0[2]) }
    }

    /// The encoded timers. The text is empty for a server that has made no choice and has Kubernetes' timers.
    var text: String {
        guard self != Elections() else { return "" }
        return ([choice?.rawValue ?? "-"] + timers.map { "\($0.lease)/\($0.deadline)/\($0.retry)" })
            .joined(separator: " ")
    }

    static func flag(of argument: String) -> String { String(argument.drop { $0 == "-" }.prefix { $0 != "=" }) }

    /// Returns whether a candidate of this k3s waits for the duration that the leader has written into its Lease.
    /// Before 1.27 it waits for its own. Source: `tryAcquireOrRenew` in client-go's package `leaderelection`.
    ///
    /// - Parameter version: Such as `1.36.1` or `v1.36.1+k3s1`. The result is nil if it is empty.
    package static func respectsHolder(_ version: String) -> Bool? {
        let numbers: [Int] = version.drop { $0 == "v" }.split(separator: ".").prefix(2).compactMap { Int($0) }
        return numbers.count == 2 ? (numbers[0], numbers[1]) >= (1, 27) : nil
    }

    /// True if a server with Kubernetes' timers and a k3s before 1.27 could take over from a leader here.
    package var endangersOldServers: Bool { timers.contains { $0.hold > Timers.kubernetes.lease } }
}

extension HostFacts {
    /// The timers in this server's files.
    package var elections: Elections { Elections(record?.electionTimers, arguments: k3s.list) }
}

extension K3sFacts {
    /// False if the user has set a timer of the component, or has a list that hides martletctl's arguments.
    func takesElectionTimers(_ component: String) -> Bool {
        let lists: [Setting] = settings.filter { $0.name == component && !$0.isOwn }
        let hidesArguments = lists.contains { !$0.appends && overrides($0, .k3sElections) }
        let setsTimer = lists.flatMap(\.values).map(Elections.flag).contains(where: Elections.flags.contains)
        return !hidesArguments && !setsTimer
    }
}
