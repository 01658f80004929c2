// swift-tools-version: 6.2
import PackageDescription

/// One set of settings for every target of ours, so that no module is checked more loosely than another.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

/// The Makefile's name for the build. Only its builds get unsafe flags, because no package may depend on one that has them.
let build: String? = Context.environment["MARTLET_BUILD"]

let nio: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let posix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let http1: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let webSocket: Target.Dependency = .product(name: "NIOWebSocket", package: "swift-nio")
let embedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let concurrencyHelpers: Target.Dependency = .product(name: "NIOConcurrencyHelpers", package: "swift-nio")
let protobuf: Target.Dependency = .product(name: "SwiftProtobuf", package: "swift-protobuf")
let arguments: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let collections: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let trees: Target.Dependency = .product(name: "HashTreeCollections", package: "swift-collections")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")

/// Returns the path of a target in the directory of its layer. Internal modules have the prefix `Martlet` or `CMartlet`,
/// because a target's name must be unique among all packages of a build. Their directories leave that prefix out.
func path(of name: String, in layer: String) -> String {
    "\(layer)/\(name.split(separator: "Martlet").joined())"
}

func library(
    _ name: String, _ dependencies: [Target.Dependency], in layer: String, exclude: [String] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: path(of: name, in: layer), exclude: exclude,
        swiftSettings: settings)
}

func system(_ name: String, package: String? = nil) -> Target {
    .systemLibrary(name: name, path: path(of: name, in: "Sources/System/C"), providers: package.map { [.apt([$0])] })
}

/// A target without I/O of its own, clock and threads. Its random tests compute for minutes, so the build of `make test`
/// optimises it, although that is a debug build.
func core(_ name: String, _ dependencies: [Target.Dependency], in layer: String = "Sources/Core") -> Target {
    .target(
        name: name, dependencies: dependencies, path: path(of: name, in: layer),
        swiftSettings: settings + (build == "dev" ? [.unsafeFlags(["-O"])] : []))
}

func executable(_ name: String, _ dependencies: [Target.Dependency], in layer: String = "Sources/Programs") -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: path(of: name, in: layer), swiftSettings: settings)
}

/// A test target in the directory of its group, which decides when the Makefile runs it.
func tests(
    _ name: String, in group: String, _ dependencies: [Target.Dependency], resources: [Resource] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, path: "Tests/\(group)/\(name)", resources: resources,
        swiftSettings: settings)
}

let package = Package(
    name: "martlet",
    products: [
        .executable(name: "martlet", targets: ["martlet"]),
        .executable(name: "martletctl", targets: ["martletctl"]),
        .executable(name: "martlet-bench", targets: ["martlet-bench"]),
        .executable(name: "martlet-simulate", targets: ["martlet-simulate"]),
        .executable(name: "martlet-conformance", targets: ["martlet-conformance"]),
        .library(name: "ResourceStore", targets: ["ResourceStore"]),
        .library(name: "RemoteStore", targets: ["RemoteStore"]),
        .library(name: "EmbeddedStore", targets: ["EmbeddedStore"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        // The default traits would link all of Foundation, which has 50 MB.
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        // martletctl reads the private dump of its commands, which a minor version may change.
        .package(url: "https://github.com/apple/swift-argument-parser", .upToNextMinor(from: "1.8.0")),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    ],
    targets: [
        // System libraries.
        system("CMartletLMDB", package: "liblmdb-dev"),
        system("CMartletLibYAML", package: "libyaml-dev"),
        system("CMartletNghttp2", package: "libnghttp2-dev"),
        system("CMartletOpenSSL", package: "libssl-dev"),
        system("CMartletResolver"),
        system("CMartletZlib", package: "zlib1g-dev"),
        .target(
            name: "CMartletPlatform", path: "Sources/System/C/CPlatform", linkerSettings: [.linkedLibrary("crypt")]),
        .target(name: "CMartletCurl", path: "Sources/System/C/CCurl"),
        .target(name: "CMartletConsolePage", path: "Sources/Server/CConsolePage", exclude: ["Page"]),

        // The core: no I/O of its own, no clock, no threads.
        core("MartletPrimitives", ["CMartletPlatform"]),
        core("MartletVersioning", []),
        core("MartletKubernetesFields", []),
        core("MartletIOInterfaces", ["CMartletPlatform", "MartletPrimitives"]),
        core("MartletWire", ["MartletPrimitives"]),
        core("MartletRaftCore", ["MartletPrimitives"]),
        core("MartletWriteAheadLog", ["MartletIOInterfaces", "MartletPrimitives"]),
        core("MartletMVCC", ["CMartletPlatform", "MartletPrimitives", "MartletWire", collections]),
        core("MartletWatch", ["MartletMVCC", "MartletPrimitives", "MartletWire", collections]),
        core("MartletSnapshots", ["CMartletZlib", "MartletMVCC", "MartletPrimitives"]),
        core("MartletLeasing", ["MartletMVCC", "MartletPrimitives", heap]),
        core("MartletAuth", ["MartletPrimitives", "MartletWire", trees]),
        core(
            "MartletStateMachine",
            ["MartletAuth", "MartletLeasing", "MartletMVCC", "MartletPrimitives", "MartletRaftCore", "MartletWire"]),
        core(
            "MartletEtcdFormats",
            [
                "MartletIOInterfaces", "MartletMVCC", "MartletPrimitives", "MartletRaftCore", "MartletSnapshots",
                "MartletStateMachine", "MartletWire",
            ],
            in: "Sources/Server"),
        library(
            "MartletDiagnosis", ["MartletMVCC", "MartletPrimitives", "MartletWire", collections], in: "Sources/Server"),
        // The names of backups, and all decisions about them.
        core("MartletBackupCore", ["MartletMVCC", "MartletPrimitives", "MartletStateMachine", collections]),
        // The decisions of a member: run by the server's threads and by the simulator alike.
        core(
            "MartletMemberCore",
            [
                "MartletAuth", "MartletIOInterfaces", "MartletLeasing", "MartletMVCC", "MartletPrimitives",
                "MartletRaftCore", "MartletStateMachine", "MartletWire", "MartletWriteAheadLog", collections,
            ]),

        // The machine: what the core reaches through its protocols.
        library(
            "MartletSystemIO", ["CMartletPlatform", "MartletIOInterfaces", "MartletPrimitives"], in: "Sources/System"),
        core(
            "MartletLMDBStore", ["CMartletLMDB", "CMartletPlatform", "MartletMVCC", "MartletPrimitives", collections],
            in: "Sources/System"),

        // Their counterparts in memory, and a whole cluster of cores from one seed.
        core(
            "MartletFakes", ["CMartletPlatform", "MartletIOInterfaces", "MartletMVCC", "MartletPrimitives"],
            in: "Sources/Testing"),
        core("MartletStateSearch", [], in: "Sources/Testing"),
        core("MartletCodecFuzzing", ["MartletPrimitives", "MartletWire"], in: "Sources/Testing"),
        core(
            "MartletSimulator",
            [
                "MartletAuth", "MartletFakes", "MartletIOInterfaces", "MartletLeasing", "MartletMVCC",
                "MartletMemberCore", "MartletPrimitives", "MartletRaftCore", "MartletSnapshots", "MartletStateMachine",
                "MartletWatch", "MartletWire", "MartletWriteAheadLog", heap,
            ], in: "Sources/Testing"),
        core(
            "MartletBackupSimulator", ["MartletBackupCore", "MartletPrimitives", "MartletStateMachine", heap],
            in: "Sources/Testing"),
        core(
            "MartletFileFuzzing",
            [
                "MartletEtcdFormats", "MartletFakes", "MartletIOInterfaces", "MartletLeasing", "MartletMVCC",
                "MartletPrimitives", "MartletSnapshots", "MartletStateMachine", "MartletWire",
            ],
            in: "Sources/Testing"),
        executable(
            "martlet-simulate",
            [
                "MartletBackupSimulator", "MartletIOInterfaces", "MartletPrimitives", "MartletSimulator",
                "MartletSystemIO", arguments,
            ]),

        // The shell: sockets, threads, configuration.
        library("MartletYAML", ["CMartletLibYAML", "MartletPrimitives"], in: "Sources/System"),
        library(
            "MartletTransportSecurity",
            [
                "CMartletOpenSSL", "MartletIOInterfaces", "MartletPrimitives", "MartletSystemIO", concurrencyHelpers,
                nio,
            ],
            in: "Sources/Network"),
        library(
            "MartletTransport",
            [
                "CMartletNghttp2", "CMartletPlatform", "CMartletResolver", "CMartletZlib", "MartletPrimitives",
                "MartletTransportSecurity", collections, concurrencyHelpers, http1, nio, posix, webSocket,
            ], in: "Sources/Network"),
        library(
            "MartletDataTransfer",
            [
                "CMartletPlatform", "CMartletZlib", "MartletBackupCore", "MartletEtcdFormats", "MartletIOInterfaces",
                "MartletLMDBStore", "MartletLeasing", "MartletMVCC", "MartletMemberCore", "MartletPrimitives",
                "MartletSnapshots", "MartletStateMachine", "MartletSystemIO", "MartletTransportSecurity", "MartletWire",
                "MartletWriteAheadLog",
            ], in: "Sources/Server"),
        library(
            "MartletBackups",
            [
                "CMartletCurl", "CMartletOpenSSL", "CMartletZlib", "MartletBackupCore", "MartletDataTransfer",
                "MartletIOInterfaces", "MartletLMDBStore", "MartletLeasing", "MartletMVCC", "MartletMemberCore",
                "MartletPrimitives", "MartletSnapshots", "MartletStateMachine", "MartletSystemIO",
                "MartletTransportSecurity", "MartletWire",
            ], in: "Sources/Server"),
        // The messages of the API as swift-protobuf types. The server does not link them.
        library("MartletEtcdAPI", [protobuf], in: "Sources/Libraries", exclude: ["Protos"]),
        library(
            "MartletClient",
            [
                "MartletEtcdAPI", "MartletPrimitives", "MartletTransport", "MartletTransportSecurity", "MartletWire",
                concurrencyHelpers, http1, nio, posix, protobuf,
            ], in: "Sources/Libraries"),
        library(
            "MartletPeers",
            [
                "MartletIOInterfaces", "MartletLMDBStore", "MartletMVCC", "MartletPrimitives", "MartletRaftCore",
                "MartletSnapshots", "MartletSystemIO", "MartletTransport", "MartletTransportSecurity", "MartletWire",
                collections, concurrencyHelpers, logging, nio, posix,
            ], in: "Sources/Network"),
        library(
            "MartletConsole",
            [
                "CMartletConsolePage", "MartletDiagnosis", "MartletKubernetesFields", "MartletMVCC",
                "MartletPrimitives", "MartletTransport", "MartletTransportSecurity", collections, nio,
            ],
            in: "Sources/Server"),
        library(
            "MartletServer",
            [
                "CMartletPlatform", "CMartletZlib", "MartletAuth", "MartletBackupCore", "MartletBackups",
                "MartletConsole", "MartletDataTransfer", "MartletDiagnosis", "MartletEtcdFormats",
                "MartletIOInterfaces", "MartletLMDBStore", "MartletLeasing", "MartletMVCC", "MartletMemberCore",
                "MartletPeers", "MartletPrimitives", "MartletRaftCore", "MartletSnapshots", "MartletStateMachine",
                "MartletSystemIO", "MartletTransport", "MartletTransportSecurity", "MartletVersioning", "MartletWatch",
                "MartletWire", "MartletWriteAheadLog", "MartletYAML", collections, concurrencyHelpers, logging, nio,
                posix,
            ], in: "Sources/Server"),
        executable("martlet", ["MartletIOInterfaces", "MartletServer", "MartletSystemIO"]),

        // Libraries and tools for clients.
        library(
            "RemoteStore",
            [
                "MartletClient", "MartletEtcdAPI", "MartletKubernetesFields", "MartletPrimitives", "MartletTransport",
                "MartletTransportSecurity", "MartletYAML", nio, posix, protobuf,
            ],
            in: "Sources/Libraries"),
        library(
            "EmbeddedStore",
            [
                "MartletClient", "MartletIOInterfaces", "MartletServer", "MartletSystemIO", "MartletTransport",
                "RemoteStore", logging, nio, posix,
            ],
            in: "Sources/Libraries"),
        library(
            "MartletKine",
            [
                "MartletClient", "MartletDataTransfer", "MartletDiagnosis", "MartletEtcdAPI", "MartletIOInterfaces",
                "MartletLeasing", "MartletMVCC", "MartletMemberCore", "MartletPrimitives", "MartletStateMachine",
                "MartletSystemIO", "MartletTransport", "MartletTransportSecurity", "MartletWire",
            ], in: "Sources/Operations"),
        library(
            "MartletUndelete",
            [
                "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletEtcdAPI", "MartletMVCC",
                "MartletPrimitives", "MartletTransport", "RemoteStore",
            ],
            in: "Sources/Operations"),
        library("ResourceStore", ["EmbeddedStore", "RemoteStore"], in: "Sources/Libraries"),
        library(
            "MartletServerProcesses",
            [
                "MartletClient", "MartletEtcdAPI", "MartletIOInterfaces", "MartletSystemIO", "MartletTransportSecurity",
                nio, posix,
            ],
            in: "Sources/Testing"),
        library(
            "MartletToolSupport",
            [
                "MartletEtcdAPI", "MartletIOInterfaces", "MartletPrimitives", "MartletSystemIO", "MartletTransport",
                "RemoteStore", arguments, protobuf,
            ], in: "Sources/Operations"),
        library("MartletHostPlans", ["MartletPrimitives"], in: "Sources/Operations"),
        library(
            "MartletHost",
            [
                "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletEtcdAPI", "MartletHostPlans",
                "MartletIOInterfaces", "MartletKine", "MartletMVCC", "MartletMemberCore", "MartletPrimitives",
                "MartletStateMachine", "MartletSystemIO", "MartletToolSupport", "MartletTransport",
                "MartletTransportSecurity", "MartletWire", "MartletYAML", "RemoteStore", nio, posix, protobuf,
            ], in: "Sources/Operations"),
        library(
            "MartletRestore",
            [
                "CMartletOpenSSL", "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletHost",
                "MartletHostPlans", "MartletIOInterfaces", "MartletMVCC", "MartletMemberCore", "MartletPrimitives",
                "MartletStateMachine", "MartletSystemIO", "MartletToolSupport", "MartletTransport",
                "MartletTransportSecurity", "MartletYAML", nio, posix,
            ], in: "Sources/Operations"),
        library(
            "MartletReports",
            ["MartletClient", "MartletDiagnosis", "MartletPrimitives", "MartletToolSupport", "MartletTransport", nio],
            in: "Sources/Operations"),
        library(
            "MartletDoctor",
            [
                "MartletClient", "MartletDataTransfer", "MartletDiagnosis", "MartletEtcdAPI", "MartletHost",
                "MartletHostPlans", "MartletIOInterfaces", "MartletLMDBStore", "MartletLeasing", "MartletMVCC",
                "MartletMemberCore", "MartletPrimitives", "MartletReports", "MartletStateMachine", "MartletSystemIO",
                "MartletToolSupport", "MartletTransport", "MartletTransportSecurity", "MartletWriteAheadLog",
                "RemoteStore", concurrencyHelpers, nio, posix,
            ], in: "Sources/Operations"),
        library(
            "MartletHostSteps",
            [
                "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletDoctor", "MartletEtcdAPI",
                "MartletHost", "MartletHostPlans", "MartletIOInterfaces", "MartletKine", "MartletMemberCore",
                "MartletPeers", "MartletPrimitives", "MartletRestore", "MartletSystemIO", "MartletToolSupport",
                "MartletTransport", "MartletTransportSecurity", "MartletVersioning", nio,
            ], in: "Sources/Operations"),
        executable(
            "martletctl",
            [
                "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletDiagnosis", "MartletDoctor",
                "MartletEtcdAPI", "MartletHost", "MartletHostPlans", "MartletHostSteps", "MartletIOInterfaces",
                "MartletKine", "MartletMVCC", "MartletMemberCore", "MartletPeers", "MartletPrimitives",
                "MartletReports", "MartletRestore", "MartletSnapshots", "MartletStateMachine", "MartletSystemIO",
                "MartletToolSupport", "MartletTransport", "MartletTransportSecurity", "MartletUndelete",
                "MartletVersioning", "RemoteStore", arguments, concurrencyHelpers, nio, posix, protobuf,
            ]),
        executable(
            "martlet-bench",
            [
                "MartletClient", "MartletEtcdAPI", "MartletPrimitives", "MartletServerProcesses", "MartletToolSupport",
                "MartletTransport", "MartletTransportSecurity", "MartletWire", "RemoteStore", arguments,
                concurrencyHelpers, nio, posix, protobuf,
            ]),

        // The conformance suite: knows the API, and nothing of the server.
        library(
            "MartletConformance",
            [
                "MartletClient", "MartletEtcdAPI", "MartletIOInterfaces", "MartletPrimitives", "MartletServerProcesses",
                "MartletSystemIO", "MartletTransport", "MartletTransportSecurity", "MartletWire", "MartletYAML", nio,
                posix, protobuf,
            ],
            in: "conformance/Sources"),
        executable(
            "martlet-conformance",
            [
                "MartletClient", "MartletConformance", "MartletIOInterfaces", "MartletSystemIO",
                "MartletTransportSecurity", "MartletVersioning", arguments,
            ],
            in: "conformance/Sources"),

        // Only plain `swift test` builds these two.
        .target(name: "CMartletSerialRun", path: "Tests/Support/CSerialRun"),
        tests("SerialRun", in: "Support", ["CMartletSerialRun"]),

        library("MartletRepository", [], in: "Tests/Support"),
        tests("PrimitivesTests", in: "Computing", ["MartletPrimitives"]),
        tests(
            "WireTests", in: "Computing",
            [
                "MartletCodecFuzzing", "MartletEtcdAPI", "MartletPrimitives", "MartletRepository", "MartletWire",
                protobuf,
            ]),
        tests(
            "RaftCoreTests", in: "Computing",
            ["MartletPrimitives", "MartletRaftCore", "MartletRepository", "MartletStateSearch"],
            resources: [.copy("Data")]),
        tests(
            "WriteAheadLogTests", in: "Computing",
            ["MartletFakes", "MartletIOInterfaces", "MartletPrimitives", "MartletSystemIO", "MartletWriteAheadLog"]),
        tests(
            "MVCCTests", in: "Computing",
            [
                "CMartletLMDB", "MartletFakes", "MartletIOInterfaces", "MartletLMDBStore", "MartletMVCC",
                "MartletPrimitives", "MartletSystemIO", "MartletWire",
            ]),
        tests(
            "WatchTests", in: "Computing",
            ["MartletFakes", "MartletMVCC", "MartletPrimitives", "MartletWatch", "MartletWire"]),
        tests(
            "SnapshotsTests", in: "Computing",
            [
                "MartletFakes", "MartletIOInterfaces", "MartletLMDBStore", "MartletMVCC", "MartletPrimitives",
                "MartletSnapshots", "MartletSystemIO",
            ]),
        tests(
            "EtcdFormatsTests", in: "Computing",
            [
                "MartletEtcdFormats", "MartletIOInterfaces", "MartletPrimitives", "MartletStateMachine",
                "MartletSystemIO", "MartletWire",
            ]),
        tests(
            "DataTransferTests", in: "Computing",
            [
                "MartletDataTransfer", "MartletFakes", "MartletIOInterfaces", "MartletLMDBStore", "MartletMVCC",
                "MartletPrimitives", "MartletStateMachine", "MartletSystemIO", "MartletWire",
            ]),
        tests("FileFuzzingTests", in: "Computing", ["MartletFileFuzzing", "MartletPrimitives"]),
        tests("DiagnosisTests", in: "Computing", ["MartletDiagnosis", "MartletPrimitives", "MartletRepository"]),
        tests("HostPlansTests", in: "Computing", ["MartletHostPlans", "MartletRepository"]),
        tests(
            "HostTests", in: "Computing",
            [
                "MartletBackups", "MartletDataTransfer", "MartletDiagnosis", "MartletDoctor", "MartletHost",
                "MartletHostPlans", "MartletKine", "MartletPrimitives", "MartletRestore", "MartletStateMachine",
                "MartletToolSupport", "MartletYAML",
            ]),
        tests(
            "BackupCoreTests", in: "Computing",
            ["MartletBackupCore", "MartletBackupSimulator", "MartletPrimitives", "MartletStateMachine"]
        ),
        tests("LeasingTests", in: "Computing", ["MartletLeasing", "MartletMVCC", "MartletPrimitives"]),
        tests("AuthTests", in: "Computing", ["MartletAuth", "MartletPrimitives", "MartletWire"]),
        tests(
            "MemberCoreTests", in: "Computing",
            [
                "MartletAuth", "MartletFakes", "MartletIOInterfaces", "MartletLeasing", "MartletMVCC",
                "MartletMemberCore", "MartletPrimitives", "MartletRaftCore", "MartletRepository", "MartletSimulator",
                "MartletSnapshots", "MartletStateMachine", "MartletWire", "MartletWriteAheadLog",
            ]),
        tests(
            "TransportSecurityTests", in: "Network",
            [
                "MartletIOInterfaces", "MartletServerProcesses", "MartletSystemIO", "MartletTestSupport",
                "MartletTransportSecurity", concurrencyHelpers, embedded, nio, posix,
            ]),
        tests(
            "TransportTests", in: "Network",
            [
                "CMartletNghttp2", "MartletPrimitives", "MartletServerProcesses", "MartletTestSupport",
                "MartletTransport", concurrencyHelpers, embedded, nio, posix,
            ]),
        tests(
            "PeersTests", in: "Network",
            [
                "MartletHost", "MartletIOInterfaces", "MartletLMDBStore", "MartletMVCC", "MartletPeers",
                "MartletPrimitives", "MartletRaftCore", "MartletServerProcesses", "MartletSnapshots", "MartletSystemIO",
                "MartletTestSupport", "MartletTransport", "MartletTransportSecurity", "MartletWire", concurrencyHelpers,
                logging, nio, posix,
            ]),
        tests(
            "SimulatorTests", in: "Computing",
            [
                "MartletMemberCore", "MartletPrimitives", "MartletRaftCore", "MartletRepository",
                "MartletServerProcesses", "MartletSimulator", "MartletStateMachine",
            ]),
        tests(
            "ConformanceTests", in: "Suites",
            [
                "MartletClient", "MartletConformance", "MartletConformanceRuns", "MartletEtcdAPI", "MartletPrimitives",
                "MartletRepository", "MartletServerProcesses", "MartletTestSupport", "MartletTransport", "MartletWire",
                nio, posix, protobuf,
            ]),
        library("MartletConformanceRuns", ["MartletConformance", "MartletRepository"], in: "Tests/Support"),
        tests("ConformanceUnitTests", in: "Units", ["MartletConformance", "MartletPrimitives", "MartletRepository"]),
        tests("ResourceCodecTests", in: "Units", ["MartletPrimitives", "MartletYAML", "RemoteStore"]),
        tests(
            "ResourceStoreTests", in: "Suites",
            [
                "EmbeddedStore", "MartletClient", "MartletEtcdAPI", "MartletPrimitives", "MartletRepository",
                "MartletServerProcesses", "MartletTestSupport", "RemoteStore", "ResourceStore",
            ]),
        // Programs as users write them: with the default settings, and only the products that they import.
        .target(
            name: "ProgramsOfReleases", dependencies: ["ResourceStore"],
            path: "Tests/Support/Programs/ProgramsOfReleases"),
        .target(
            name: "ProgramOfRelease2", dependencies: ["ResourceStore", "EmbeddedStore"],
            path: "Tests/Support/Programs/ProgramOfRelease2"),
        .target(
            name: "ProgramOfRelease3", dependencies: ["RemoteStore", "EmbeddedStore"],
            path: "Tests/Support/Programs/ProgramOfRelease3"),
        .target(name: "ManualExamples", dependencies: ["ResourceStore"], path: "Tests/Support/Programs/ManualExamples"),
        tests(
            "EmbeddedStoreTests", in: "Suites",
            [
                "EmbeddedStore", "ManualExamples", "MartletRepository", "MartletTestSupport", "ProgramOfRelease2",
                "ProgramOfRelease3", "ProgramsOfReleases", "ResourceStore",
            ]),
        tests("RepositoryTests", in: "Units", ["MartletRepository"]),
        tests(
            "ClientTests", in: "Units",
            [
                "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletDiagnosis", "MartletDoctor",
                "MartletEtcdAPI", "MartletHost", "MartletPrimitives", "MartletRepository", "MartletToolSupport",
                "MartletTransport", "MartletUndelete", "RemoteStore", "martletctl", arguments, protobuf,
            ]),
        tests(
            "BenchTests", in: "Units",
            [
                "MartletEtcdAPI", "MartletPrimitives", "MartletRepository", "MartletToolSupport", "RemoteStore",
                "martlet-bench", arguments, protobuf,
            ]),
        tests(
            "BenchCommandTests", in: "Network",
            [
                "MartletClient", "MartletEtcdAPI", "MartletServerProcesses", "MartletTestSupport", "MartletToolSupport",
                "martlet-bench", arguments, nio,
            ]),
        // Processes, clients and folders for the tests from outside.
        library(
            "MartletTestSupport",
            [
                "MartletClient", "MartletEtcdAPI", "MartletRepository", "MartletServerProcesses", "MartletTransport",
                concurrencyHelpers, nio, posix,
            ], in: "Tests/Support"),
        tests(
            "FirstStepsTests", in: "FirstSteps",
            [
                "MartletConformance", "MartletConformanceRuns", "MartletRepository", "MartletServerProcesses",
                "MartletTestSupport",
            ]),
        tests(
            "ServerUnitTests", in: "Units",
            [
                "MartletBackups", "MartletClient", "MartletDiagnosis", "MartletEtcdAPI", "MartletFakes",
                "MartletIOInterfaces", "MartletMVCC", "MartletMemberCore", "MartletPeers", "MartletPrimitives",
                "MartletRepository", "MartletServer", "MartletServerProcesses", "MartletSnapshots",
                "MartletStateMachine", "MartletSystemIO", "MartletTestSupport", "MartletTransport", "MartletWire",
                "MartletYAML", concurrencyHelpers, logging, nio, posix, protobuf,
            ]),
        tests(
            "ServerTests", in: "Servers",
            [
                "MartletBackups", "MartletClient", "MartletConsole", "MartletDataTransfer", "MartletDiagnosis",
                "MartletEtcdAPI", "MartletFakes", "MartletMVCC", "MartletPrimitives", "MartletRepository",
                "MartletServer", "MartletServerProcesses", "MartletStateMachine", "MartletTestSupport",
                "MartletTransport", "MartletWire", "RemoteStore", concurrencyHelpers, nio, posix, protobuf,
            ]),
        tests(
            "ReleaseTests", in: "Network",
            [
                "MartletClient", "MartletEtcdAPI", "MartletRepository", "MartletServerProcesses", "MartletTestSupport",
                "MartletTransport", "MartletVersioning", nio, protobuf,
            ],
            resources: [.copy("Data")]),
        // What the clients of a cluster have seen, and the check that it is linearizable.
        library("MartletHistories", ["MartletEtcdAPI", concurrencyHelpers], in: "Tests/Support"),
        tests("HistoriesTests", in: "Units", ["MartletEtcdAPI", "MartletHistories"]),
        tests(
            "ClusterTests", in: "Servers",
            [
                "MartletClient", "MartletEtcdAPI", "MartletHistories", "MartletMemberCore", "MartletPrimitives",
                "MartletRepository", "MartletServerProcesses", "MartletTestSupport", "MartletTransport", "MartletWire",
                concurrencyHelpers, nio, posix, protobuf,
            ]),
    ]
)

// The fuzzer has libFuzzer's main function, so it is a part of the package only when `make fuzz` asks for it.
if Context.environment["MARTLET_FUZZ"] == "1" {
    package.targets.append(
        executable(
            "martlet-fuzz",
            [
                "MartletCodecFuzzing", "MartletFileFuzzing", "MartletTransport", "MartletWire", "RemoteStore", embedded,
                nio,
            ]))
}

// These targets only plan and print, and optimising them would take a sixth of the release build. Loops over keys,
// objects or bytes belong in other targets.
if build == "release" {
    let unoptimised: Set<String> = [
        "MartletHostPlans", "MartletHost", "MartletHostSteps", "MartletDoctor", "MartletRestore", "martletctl",
    ]
    for target in package.targets where unoptimised.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-Onone"]))
    }
}

// `MARTLET_PROGRAMS=martlet,martletctl` adds a target that depends on these programs, so that one call builds them all.
if let names = Context.environment["MARTLET_PROGRAMS"]?.split(separator: ","), !names.isEmpty {
    package.targets.append(
        library("ChosenPrograms", names.map { .target(name: String($0)) }, in: "Sources/Programs"))
}

// `MARTLET_TESTS=MVCCTests,WatchTests` leaves out the other test targets, so that only what these need is built.
if let names = Context.environment["MARTLET_TESTS"]?.split(separator: ","), !names.isEmpty {
    package.targets.removeAll { $0.isTest && !names.contains($0.name[...]) }
    package.targets.append(.testTarget(name: "ChosenTests", path: "Tests/Support/EntryPoint/ChosenTests"))
}
