import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ServerTests {
    /// Checks that the manifests are correct: they are parsed, and run as far as possible.
    @Suite("manifests") struct ManifestsInUse {
        @Test("every file can be parsed, and its kind is checked by a test")
        func parse() throws {
            for name in try ManifestFiles.all() {
                switch URL(fileURLWithPath: name).pathExtension {
                case "yaml", "json":
                    let documents = try ManifestFiles.documents(name)
                    #expect(!documents.isEmpty, "\(name)")
                    for document in documents { #expect(document.object != nil, "\(name)") }
                case "service", "timer", "env", "md": #expect(try !ManifestFiles.text(name).isEmpty)
                default: Issue.record("\(name): a file that no test looks at")
                }
            }
        }

        @Test("Kubernetes objects have kind, version and name; names are unique")
        func objects() throws {
            var seen: Set<String> = []
            var samples = 0

            for name in try ManifestFiles.all() where name.hasSuffix(".yaml") {
                for document in try ManifestFiles.documents(name) {
                    guard let kind = document["kind"]?.string else {
                        #expect(!name.hasPrefix("samples"))
                        continue
                    }

                    if name.hasPrefix("samples") { samples += 1 }
                    if kind == "ClusterConfiguration" || kind == "InitConfiguration" { continue }

                    #expect(document["apiVersion"]?.string?.isEmpty == false)
                    let object = Unstructured(fields: document.object ?? [:])
                    #expect(!object.name.isEmpty, "\(name): \(kind)")

                    // Both ways to make certificates use the same namespace.
                    if kind == "Namespace", object.name == "martlet" { continue }
                    let identity = "\(object.apiVersion) \(kind) \(object.namespace ?? "") \(object.name)"
                    #expect(seen.insert(identity).inserted, "\(name): \(identity) is defined twice")
                }
            }

            #expect(samples >= 60)
        }

        @Test("every flag and variable of the server exists")
        func flags() async throws {
            let known = try await ManifestFiles.knownFlags()
            var used: Set<String> = []

            for server in try ManifestFiles.servers() {
                for word in server["command"]?.array?.dropFirst().compactMap(\.string) ?? [] {
                    #expect(word.hasPrefix("--"), "\(word)")
                    #expect(word.contains("="), "\(word)")
                    used.insert(String(word.dropFirst(2).prefix { $0 != "=" }))
                }
            }

            let unit = try ManifestFiles.text("deploy/systemd/martlet.service")
            for line in unit.split(separator: "\n") where line.hasPrefix("ExecStart=") {
                for word in line.split(separator: " ").dropFirst() {
                    used.insert(String(word.dropFirst(2).prefix { $0 != "=" }))
                }
            }

            for line in try ManifestFiles.text("deploy/systemd/martlet.env").split(separator: "\n") {
                guard !line.hasPrefix("#") else { continue }
                let name = line.prefix { $0 != "=" }
                #expect(name.hasPrefix("ETCD_"))
                #expect(line.contains("="))
                used.insert(name.dropFirst(5).lowercased().replacing("_", with: "-"))
            }

            let kubeadm = try ManifestFiles.documents("deploy/kubeadm/cluster-configuration.yaml")
            for argument in kubeadm.first?["etcd"]?["local"]?["extraArgs"]?.array ?? [] {
                used.insert(argument["name"]?.string ?? "no name")
            }

            #expect(used.count > 20)
            #expect(used.subtracting(known) == [])
        }

        @Test("every probe is answered, and named ports exist")
        func probes() async throws {
            try await withServer { member in
                var paths: Set<String> = []
                for server in try ManifestFiles.servers() {
                    let ports = (server["ports"]?.array ?? []).compactMap { $0["name"]?.string }
                    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
                        let get = try #require(server[probe]?["httpGet"], "\(probe) is missing")
                        paths.insert(get["path"]?.string ?? "")
                        // A member that waits for a leader, a snapshot or a repair must not be restarted.
                        #expect(get["path"]?.string == (probe == "readinessProbe" ? "/readyz" : "/livez"))
                        if let name = get["port"]?.string { #expect(ports.contains(name)) }
                    }
                }

                #expect(!paths.isEmpty)
                for path in paths {
                    let answer = try await HTTPProbe.get(port: member.clientPort, path)
                    #expect(answer.status == 200, "\(path): \(answer.body)")
                }
            }
        }

        @Test("alerts have a severity and a description, and panels do not overlap")
        func monitoring() throws {
            let rules = try ManifestFiles.documents("deploy/monitoring/rules.yaml")
            let groups = rules.first?["groups"]?.array ?? []
            #expect(!groups.isEmpty)

            var names: Set<String> = []
            for rule in groups.flatMap({ $0["rules"]?.array ?? [] }) {
                let expression = try #require(rule["expr"]?.string)
                // Another job may scrape the same members.
                let unselected = /\b(?:etcd|martlet|process|grpc_server)_[a-z0-9_]+\b(?!\{job="martlet")/
                #expect(!expression.isEmpty, "\(expression)")
                #expect(!expression.contains(unselected), "\(expression)")

                guard let alert = rule["alert"]?.string else {
                    #expect(rule["record"]?.string?.contains(":") == true)
                    continue
                }

                #expect(names.insert(alert).inserted)
                #expect(["info", "warning", "critical"].contains(rule["labels"]?["severity"]?.string))
                #expect(rule["annotations"]?["summary"]?.string?.isEmpty == false)
            }

            let dashboard = try ManifestFiles.documents("deploy/monitoring/dashboard.json")
            let panels = dashboard.first?["panels"]?.array ?? []
            var cells: Set<[Int64]> = []
            for panel in panels {
                let place = panel["gridPos"]
                let x = place?["x"]?.integer ?? 0
                let y = place?["y"]?.integer ?? 0
                let w = place?["w"]?.integer ?? 0
                let h = place?["h"]?.integer ?? 0
                // Grafana's grid has 24 columns.
                #expect(w > 0)
                #expect(h > 0)
                #expect(x + w <= 24)

                for column in x..<x + w {
                    for row in y..<y + h { #expect(cells.insert([column, row]).inserted, "\(panel["title"] ?? "")") }
                }
            }

            #expect(Set(panels.compactMap { $0["id"]?.integer }).count == panels.count)
            #expect(panels.count > 15)
        }

        @Test("the k3s configuration has flags of k3s and endpoints of a store")
        func k3s() throws {
            let config = try #require(try ManifestFiles.documents("deploy/k3s/config.yaml").first?.object)
            let known: Set<String> = [
                "datastore-endpoint", "datastore-cafile", "datastore-certfile", "datastore-keyfile",
                "write-kubeconfig-mode",
            ]
            #expect(Set(config.keys).subtracting(known) == [])

            let endpoints = config["datastore-endpoint"]?.string?.split(separator: ",").map(String.init) ?? []
            #expect(endpoints.count == 3)
            #expect(endpoints.allSatisfy { $0.hasPrefix("https://") })
            #expect(throws: Never.self) { try ObjectStore.remote(RemoteOptions(endpoints: endpoints)) }
        }
    }
}
