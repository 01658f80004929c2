import MartletServerProcesses
import MartletTransportSecurity
import Testing

/// Tests the errors for certificates and keys in other forms than plain PEM.
@Suite struct FileFormTests {
    @Test(
        "the error names the form, and its command makes a file that works",
        arguments: [
            ("x509 -in server.pem -outform der", false, "certificate in DER"),
            ("pkey -in server-key.pem -outform der", true, "private key in DER"),
            ("pkcs8 -topk8 -in server-key.pem -outform der -passout pass:word", true, "encrypted private key in DER"),
            ("pkey -in server-key.pem -aes128 -passout pass:word", true, "encrypted private key"),
            ("ec -in server-key.pem -aes128 -passout pass:word", true, "encrypted private key"),
            ("pkcs12 -export -in server.pem -inkey server-key.pem -passout pass:word", true, "PKCS#12"),
            ("pkcs12 -export -in server.pem -inkey server-key.pem -passout pass:word", false, "PKCS#12"),
            ("crl2pkcs7 -nocrl -certfile server.pem", false, "PKCS#7"),
            ("crl2pkcs7 -nocrl -certfile server.pem -outform der", false, "PKCS#7"),
        ])
    func remedies(command: String, isKey: Bool, form: String) async throws {
        let files = try Certificates()
        func run(_ command: String) async throws {
            let result = try await Shell.run(["sh", "-c", "cd \(files.directory) && \(command)"])
            try #require(result.exitStatus == 0, "\(command): \(result.errors)")
        }

        func client(with name: String) -> TLSConfiguration {
            .client(
                trustedCAFile: files.path("ca.pem"), certificateFile: files.path(isKey ? "server.pem" : name),
                keyFile: files.path(isKey ? name : "server-key.pem"))
        }

        try await run("openssl \(command) -out other")
        let message = try #require(throws: TLSError.self) { try TLSContext(client(with: "other")) }.message
        try #require(message.contains(form), "\(message)")

        try await run(message.split(separator: "`")[1] + (command.contains("pass:") ? " -passin pass:word" : ""))
        _ = try TLSContext(client(with: isKey ? "key.pem" : "cert.pem"))
    }

    @Test("swapped files are named, and a key in place of its file's name is not quoted")
    func mistakes() throws {
        let files = try Certificates()
        func refusal(_ certificate: String, _ key: String) -> String {
            #expect(throws: TLSError.self) { try TLSContext(.server(certificateFile: certificate, keyFile: key)) }?
                .message ?? ""
        }
        let certificate = files.path("server.pem")
        let key = files.path("server-key.pem")

        #expect(refusal(key, key).hasSuffix("contains a key, but no certificate"))
        #expect(refusal(certificate, certificate).hasSuffix("contains a certificate, but no private key"))
        #expect(refusal(certificate, Shell.read(key)) == "a setting has the contents of a file instead of its name")
    }
}
