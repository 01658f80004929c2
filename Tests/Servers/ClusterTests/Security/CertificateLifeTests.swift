import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// What time, wrong clocks and damage do to the certificates of a cluster that has a CA of its own.
    @Suite("Certificates of the cluster's CA") struct CertificateLife {
        private func end(of file: String) async throws -> String {
            try await Shell.run(["openssl", "x509", "-enddate", "-dateopt", "iso_8601", "-noout", "-in", file]).output
        }

        /// Changes one character of a PEM file. The default is in a certificate's signature.
        private func damage(_ file: String, fromEnd distance: Int = 12) throws {
            var bytes = Array(Shell.read(file).utf8)
            let body = bytes.indices.filter { bytes[$0] != UInt8(ascii: "\n") }
            let footer = try #require(Shell.read(file).split(separator: "\n").last).utf8.count
            let place = body[body.count - footer - distance]
            bytes[place] = bytes[place] == UInt8(ascii: "A") ? UInt8(ascii: "B") : UInt8(ascii: "A")
            try Data(bytes).write(to: URL(fileURLWithPath: file))
        }

        /// An offset from the end that is in the private half of a key.
        private let privateHalf = 120

        @Test("a client's certificate is seen before it ends, and `certificate renew` keeps it valid")
        func client() async throws {
            let a = try ManagedHost("a")
            try a.setClock(daysAhead: 0)
            try await a.start("--cluster-init")

            let api = (a.path("out/api.crt"), a.path("out/api.key"))
            let records = "--renewals-dir \(a.path("records"))"
            try await a.lines("certificate issue api --out-dir \(a.path("out")) --ttl 72h --renew \(records)")
            try await a.lines("put k 1", as: api)
            #expect(try await a.run("doctor").output.contains(#"the client "api" at 127.0.0.1 expires in 3 days"#))
            #expect(try await a.lines("certificate renew \(records)")[0].contains("is valid until"))

            try a.setClock(daysAhead: 4)
            try await eventually("it is refused") {
                try await a.run("get k --command-timeout=1s", as: api).exitStatus != 0
            }
            try await eventually("the log names the clock") { a.log.contains("and this machine's clock says") }
            #expect(try await a.run("doctor").output.contains(#"the client "api" at 127.0.0.1 expired"#))

            #expect(try await a.lines("certificate renew \(records)")[0].hasPrefix("Renewed"))
            try await a.lines("put k 2", as: api)

            // The command that the doctor prints clears its finding.
            let advice = try await a.run("doctor", as: api).output.split(separator: "\n").first {
                $0.contains(" issue ")
            }
            try await a.lines(String(try #require(advice).dropFirst("   $ martletctl ".count)) + " " + records)
            try await a.lines("put k 3", as: api)
            #expect(try await !a.run("doctor").output.contains("certificate"))

            let renewed = Shell.read(api.0)
            let shorter = "certificate issue api --out-dir \(a.path("out")) --ttl 1h"
            // The file seems to be written at a time that the member's clock has not reached.
            try FileManager.default.setAttributes([.modificationDate: Date() + 30 * 86_400], ofItemAtPath: api.0)
            let refused = try await a.run(shorter)
            #expect(refused.exitStatus == 1)
            #expect(refused.errors.contains("Kept"))
            #expect(Shell.read(api.0) == renewed)

            try FileManager.default.setAttributes([.modificationDate: Date()], ofItemAtPath: api.0)
            #expect(try await a.lines(shorter)[0].hasPrefix("Wrote"))
            #expect(Shell.read(api.0) != renewed)

            try FileManager.default.removeItem(atPath: a.path("out"))
            #expect(try await a.run("certificate renew \(records)").errors.contains("api.key is missing"))
            a.remove()
        }

        @Test("a clock that is behind shortens no certificate")
        func oldClock() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            try a.setClock(daysAhead: 730)
            try await a.start("--cluster-init")
            let promised = try await end(of: a.data + "/member/pki/server.crt")
            try await b.start("--join", try await a.token("token create --quiet"))
            try await b.waitUntilVoting()

            b.kill()
            try damage(b.data + "/member/pki/peer.crt")
            try await b.start("--tls-san=store.example.com,*.example.net", "--tls-san=10.1.2.3")

            for file in ["member/pki/server.crt", "member/pki/peer.crt", "pki/client.crt"] {
                #expect(try await end(of: b.data + "/" + file) >= promised, "\(file)")
            }
            let text = try await Shell.run(["openssl", "x509", "-text", "-in", b.data + "/member/pki/server.crt"])
                .output
            for name in ["DNS:store.example.com", "DNS:*.example.net", "Address:10.1.2.3"] {
                #expect(text.contains(name))
            }

            // The voter fetches the CA's key again, but nobody can give it its own key.
            b.kill()
            try damage(b.data + "/member/pki/ca.key", fromEnd: privateHalf)
            try await b.start()
            try await eventually("it has the key") { b.log.contains("received the CA's key") }

            b.kill()
            try damage(b.data + "/member/pki/member.key", fromEnd: privateHalf)
            #expect(try await b.refusal().contains("member/pki/member.key is damaged"))

            for host in [a, b] { host.remove() }
        }

        @Test("a member that is alone makes every damaged file again, and names a damaged key of the CA")
        func damagedFiles() async throws {
            let a = try ManagedHost("a")
            try await a.start("--cluster-init")
            try await a.lines("certificate issue api --out-dir \(a.path("out"))")

            let certificates = ["server.crt", "peer.crt", "ca.crt", "peer-ca.crt"].map { "member/pki/" + $0 }
            let rounds = [
                (certificates + ["pki/ca.crt", "pki/client.crt"], 12),
                (["member/pki/member.key", "pki/client.key"], privateHalf),
            ]
            for (names, distance) in rounds {
                a.kill()
                let files = names.map { a.data + "/" + $0 }
                for file in files { try damage(file, fromEnd: distance) }
                let damaged = files.map(Shell.read)

                try await a.start()
                #expect(zip(files, damaged).filter { Shell.read($0) == $1 }.map(\.0) == [])
                try await a.lines("put k 1")
            }

            // The root has other bytes now, as after a restore. The CA is the same.
            #expect(Shell.read(a.path("out/ca.crt")) != Shell.read(a.data + "/pki/ca.crt"))
            try await a.lines("certificate issue api --out-dir \(a.path("out"))")
            try await a.lines("put k 2", as: (a.path("out/api.crt"), a.path("out/api.key")))

            a.kill()
            try damage(a.data + "/member/pki/ca.key", fromEnd: privateHalf)
            try await a.start()
            #expect(try await a.run("doctor").output.contains("member/pki/ca.key is damaged"))

            a.kill()
            try damage(a.data + "/member/pki/server.crt")
            #expect(try await a.refusal().contains("member/pki/server.crt is damaged"))

            try FileManager.default.removeItem(atPath: a.data)
            #expect(try await a.refusal().contains("has lost member/pki: mount its disk"))
            a.remove()
        }

        @Test("a token in the wrong place reaches no log")
        func tokenInLog() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            try await a.start("--cluster-init")
            let token = try await a.token("token create --quiet")

            for slip in [token, "--join" + token, "--cluster-init=" + token, "--listen-metrics-urls=" + token] {
                let log = try await b.refusal(slip)
                #expect(log.contains("martlet1.(hidden)"), "\(log)")
                #expect(!log.contains(token.suffix(40)), "\(log)")
            }

            for host in [a, b] { host.remove() }
        }
    }
}
