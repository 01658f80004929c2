import Testing

@testable import MartletHostPlans

/// Moves from an embedded etcd that is full, has lost a server, runs over a VPN, is scraped, or was copied.
@Suite struct TroubledEtcdTests {
    private func refusal(_ host: ModelHost, _ command: Situation.Command = .setup()) -> String {
        #expect(throws: PlanRefusal.self) { try Situation("", host, command).plan(on: host.found) }?.description ?? ""
    }

    @Test func aFullEtcdMovesAndACorruptOneDoesNot() throws {
        let full = ModelHost.onEtcd.changed { $0.found.k3s.etcd?.alarms = ["NOSPACE"] }
        #expect(full.after { try .setup(SetupRequest(), on: $0) }.stored == "cluster own")

        _ = try HostPlan.leave(on: EtcdTests.three { $0.alarms = ["NOSPACE"] }.found)
        #expect(refusal(EtcdTests.three { $0.alarms = ["CORRUPT", "NOSPACE"] }).contains("alarm CORRUPT"))
    }

    @Test func aRefusalNamesAWayThatNeedsNoDeadMachine() {
        let alone = EtcdTests.three { $0.hasQuorum = false }.changed {
            $0.set("data-dir", "/mnt/ssd/k3s", in: K3sFacts.unitOrigin)
            $0.set("server", "https://10.0.0.2:6443")
        }
        #expect(refusal(alone).contains("k3s server --cluster-reset --data-dir=/mnt/ssd/k3s;"))

        let agentless = EtcdTests.three { $0.hasQuorum = false }.changed {
            $0.set("disable-agent", "true", in: K3sFacts.unitOrigin)
        }
        #expect(refusal(agentless).contains("--cluster-reset --data-dir=/var/lib/rancher/k3s --disable-agent=true;"))
        #expect(refusal(alone).contains("remove `server` from \(HostPath.k3sSettings)"))

        #expect(refusal(EtcdTests.three { $0.problem = "its log is damaged" }).contains(InstalledManual().etcdTrouble))
    }

    @Test func whatWouldStopTheMoveHalfwayStopsItAtOnce() {
        for command in [Situation.Command.setup(), .leave] {
            #expect(refusal(EtcdTests.three { $0.unreached = [2] }, command).contains("connect to pi2 at"))
            #expect(refusal(EtcdTests.three { $0.innerMount = "/wal" }, command).contains("mounted at /wal"))
        }
    }

    @Test(arguments: ["10.0.0.1", "pi1.lan"]) func anAddressThatEtcdHasNotProvenIsNamed(address: String) {
        let text = refusal(EtcdTests.three { $0.ownAddress = "10.0.0.1" }, .setup { $0.address = address })
        #expect(text.contains("First make sure") == (address != "10.0.0.1"))
    }

    @Test("a member takes the address of k3s' etcd", arguments: [true, false])
    func address(isInSettings: Bool) {
        func overVPN(_ host: ModelHost) -> ModelHost {
            host.changed {
                $0.found.addresses.append("100.64.0.1")
                $0.found.k3s.etcd?.ownAddress = "100.64.0.1"
                $0.found.k3s.interfaceAddress = isInSettings ? "100.64.0.1" : nil
                $0.found.responding = [ModelHost.partner.peerURL]
            }
        }

        let first = overVPN(EtcdTests.shrunk).after { try .setup(SetupRequest(), on: $0) }
        let left = overVPN(EtcdTests.oneOfThree).after { try .leave(on: $0) }
        #expect((left.found.files[.request] == nil) == isInSettings)

        for host in [first, left.after { try .join(ModelHost.invitation, SetupRequest(), on: $0) }] {
            #expect(host.found.settings[Settings.peerURL] == "https://100.64.0.1:2380")
            #expect(host.found.files[.request] == nil)
        }
    }

    @Test func leaveOnACopyRemovesNoMember() throws {
        let copy = EtcdTests.three { $0.whereabouts = .elsewhere }
        let steps = try HostPlan.leave(on: copy.found).steps
        #expect(steps.contains(.moveAsideEtcd))
        #expect(!steps.contains { if case .removeFromEtcd = $0 { true } else { false } })

        let cleared = copy.after { try .leave(on: $0) }
        #expect(cleared.served == nil)
        #expect(cleared.found.state.holder == .formerEtcdPeers)

        #expect(refusal(copy).contains("is a copy"))
        #expect(refusal(EtcdTests.three { $0.whereabouts = .unknown }, .leave).contains("start the original"))

        let interrupted = EtcdTests.three { ($0.whereabouts, $0.hasQuorum) = (.unknown, false) }.changed {
            $0.found.files[.unfinished] = Unfinished.leavingEtcd(member: 1).text
        }
        #expect(refusal(interrupted, .leave).contains("start the original"))
    }

    @Test func theMetricsStayAtTheirPort() throws {
        let scraped = ModelHost.onEtcd.changed { $0.set("etcd-expose-metrics", "true") }
        #expect(try HostPlan.setup(SetupRequest(), on: scraped.found).summary.contains { $0.topic == "metrics" })

        let moved = scraped.after { try .setup(SetupRequest(), on: $0) }
        let listeners = "ListenStream=127.0.0.1:2381\nListenStream=10.0.0.1:2381\n"
        #expect(moved.found.files[.metricsSocket]?.hasSuffix("ReusePort=yes\nFreeBind=yes\n" + listeners) == true)
        #expect(MetricsPort.addresses(on: moved.found) == ["10.0.0.1"])
        #expect(moved.found.settings[MetricsPort.setting] == MetricsPort.memberURL)

        let unasked = moved.changed { $0.set("etcd-expose-metrics", "false") }
        let own = scraped.changed {
            $0.found.handMade = [("/etc/default/martlet", Settings([MetricsPort.setting: "http://0.0.0.0:2381"]))]
        }
        let onSQLite = ModelHost.onSQLite.changed { $0.set("etcd-expose-metrics", "true") }
        let others = [unasked, own, onSQLite].map { $0.after { try .setup(SetupRequest(), on: $0) } }
        for host in others + [moved.after { try .leave(on: $0) }] {
            #expect(host.found.files[.metricsSocket] == nil)
            #expect(host.found.files[.metricsProxy] == nil)
            #expect(host.found.settings[MetricsPort.setting] != MetricsPort.memberURL)
        }
    }
}
