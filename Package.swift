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

func tests(_ name: String, _ dependencies: [Target.Dependency], resources: [Resource] = []) -> Target {
    .testTarget(name: name, dependencies: dependencies, resources: resources, swiftSettings: settings)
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
        core("MartletIOInterfaces", ["MartletPrimitives", "CMartletPlatform"]),
        core("MartletWire", ["MartletPrimitives"]),
        core("MartletRaftCore", ["MartletPrimitives"]),
        core("MartletWriteAheadLog", ["MartletPrimitives", "MartletIOInterfaces"]),
        core("MartletMVCC", ["MartletPrimitives", "MartletWire", "CMartletPlatform", collections]),
        core("MartletWatch", ["MartletPrimitives", "MartletWire", "MartletMVCC", collections]),
        core("MartletSnapshots", ["MartletPrimitives", "MartletMVCC", "CMartletZlib"]),
        core("MartletLeasing", ["MartletPrimitives", "MartletMVCC", heap]),
        core("MartletAuth", ["MartletPrimitives", "MartletWire", trees]),
        core(
            "MartletStateMachine",
            ["MartletPrimitives", "MartletWire", "MartletRaftCore", "MartletMVCC", "MartletLeasing", "MartletAuth"]),
        core(
            "MartletEtcdFormats",
            [
                "MartletPrimitives", "MartletIOInterfaces", "MartletWire", "MartletRaftCore", "MartletMVCC",
                "MartletSnapshots", "MartletStateMachine",
            ],
            in: "Sources/Server"),
        library(
            "MartletDiagnosis", ["MartletPrimitives", "MartletWire", "MartletMVCC", collections], in: "Sources/Server"),
        // The names of backups, and all decisions about them.
        core("MartletBackupCore", ["MartletPrimitives", "MartletMVCC", "MartletStateMachine", collections]),
        // The decisions of a member: run by the server's threads and by the simulator alike.
        core(
            "MartletMemberCore",
            [
                "MartletPrimitives", "MartletIOInterfaces", "MartletWire", "MartletRaftCore", "MartletWriteAheadLog",
                "MartletMVCC", "MartletLeasing", "MartletAuth",
                "MartletStateMachine", collections,
            ]),

        // The machine: what the core reaches through its protocols.
        library(
            "MartletSystemIO", ["MartletIOInterfaces", "MartletPrimitives", "CMartletPlatform"], in: "Sources/System"),
        core(
            "MartletLMDBStore", ["MartletMVCC", "MartletPrimitives", "CMartletLMDB", "CMartletPlatform"],
            in: "Sources/System"),

        // Their counterparts in memory, and a whole cluster of cores from one seed.
        core(
            "MartletFakes", ["MartletIOInterfaces", "MartletMVCC", "MartletPrimitives", "CMartletPlatform"],
            in: "Sources/Testing"),
        core("MartletCodecFuzzing", ["MartletWire", "MartletPrimitives"], in: "Sources/Testing"),
        core(
            "MartletSimulator",
            [
                "MartletFakes", "MartletPrimitives", "MartletIOInterfaces", "MartletWire", "MartletRaftCore",
                "MartletWriteAheadLog", "MartletMVCC", "MartletWatch",
                "MartletSnapshots",
                "MartletLeasing", "MartletAuth", "MartletStateMachine", "MartletMemberCore", collections, heap,
            ], in: "Sources/Testing"),
        core(
            "MartletBackupSimulator", ["MartletBackupCore", "MartletPrimitives", "MartletStateMachine", heap],
            in: "Sources/Testing"),
        core(
            "MartletFileFuzzing",
            [
                "MartletFakes", "MartletPrimitives", "MartletIOInterfaces", "MartletWire", "MartletMVCC",
                "MartletSnapshots", "MartletLeasing", "MartletStateMachine",
                "MartletEtcdFormats",
            ],
            in: "Sources/Testing"),
        executable(
            "martlet-simulate",
            [
                "MartletSystemIO", "MartletSimulator", "MartletBackupSimulator", "MartletIOInterfaces",
                "MartletPrimitives", arguments,
            ]),

        // The shell: sockets, threads, configuration.
        library("MartletYAML", ["CMartletLibYAML", "MartletPrimitives"], in: "Sources/System"),
        library(
            "MartletTransportSecurity",
            ["MartletPrimitives", "CMartletOpenSSL", "CMartletPlatform", nio, posix, concurrencyHelpers],
            in: "Sources/Network"),
        library(
            "MartletTransport",
            [
                "MartletPrimitives", "CMartletNghttp2", "CMartletPlatform", "CMartletResolver", "CMartletZlib",
                "MartletTransportSecurity", nio, posix, http1,
                webSocket, concurrencyHelpers, collections,
            ], in: "Sources/Network"),
        library(
            "MartletDataTransfer",
            [
                "MartletLMDBStore", "MartletSystemIO", "MartletPrimitives", "MartletIOInterfaces",
                "MartletWriteAheadLog", "MartletMVCC", "MartletSnapshots",
                "MartletLeasing",
                "MartletStateMachine",
                "MartletEtcdFormats", "MartletMemberCore", "MartletTransportSecurity", "CMartletPlatform",
                "CMartletZlib", "MartletWire", "MartletBackupCore",
            ], in: "Sources/Server"),
        library(
            "MartletBackups",
            [
                "MartletLMDBStore", "MartletSystemIO", "MartletPrimitives", "MartletIOInterfaces", "MartletWire",
                "MartletMVCC", "MartletSnapshots", "MartletLeasing",
                "MartletStateMachine", "MartletMemberCore",
                "MartletDataTransfer", "MartletTransportSecurity", "CMartletCurl", "CMartletOpenSSL", "CMartletZlib",
                "MartletBackupCore",
            ], in: "Sources/Server"),
        // The messages of the API as swift-protobuf types. The server does not link them.
        library("MartletEtcdAPI", [protobuf], in: "Sources/Libraries", exclude: ["Protos"]),
        library(
            "MartletClient",
            [
                "MartletPrimitives", "MartletEtcdAPI", "MartletWire", "MartletTransport", "MartletTransportSecurity",
                nio, posix, http1,
                concurrencyHelpers, protobuf,
            ], in: "Sources/Libraries"),
        library(
            "MartletPeers",
            [
                "MartletLMDBStore", "MartletSystemIO", "MartletPrimitives", "MartletIOInterfaces", "MartletWire",
                "MartletRaftCore", "MartletMVCC", "MartletSnapshots",
                "MartletTransport",
                "MartletTransportSecurity", nio, posix, logging, concurrencyHelpers, collections,
            ], in: "Sources/Network"),
        library(
            "MartletConsole",
            [
                "MartletPrimitives", "MartletMVCC", "MartletDiagnosis", "MartletTransport", "MartletTransportSecurity",
                "CMartletConsolePage", nio,
                collections,
            ],
            in: "Sources/Server"),
        library(
            "MartletServer",
            [
                "MartletLMDBStore", "MartletSystemIO", "MartletPrimitives", "MartletIOInterfaces", "MartletWire",
                "MartletRaftCore", "MartletWriteAheadLog", "MartletMVCC",
                "MartletWatch", "MartletLeasing", "MartletAuth",
                "MartletSnapshots", "MartletStateMachine", "MartletMemberCore", "MartletTransport",
                "MartletTransportSecurity", "MartletEtcdFormats",
                "MartletDataTransfer", "MartletConsole", "MartletDiagnosis", "MartletBackups", "MartletBackupCore",
                "CMartletZlib", "MartletVersioning",
                "MartletPeers", "MartletYAML", "CMartletOpenSSL", "CMartletPlatform", nio, posix, logging, collections,
                concurrencyHelpers,
            ], in: "Sources/Server"),
        executable("martlet", ["MartletSystemIO", "MartletServer", "MartletIOInterfaces"]),

        // Libraries and tools for clients.
        library(
            "RemoteStore",
            [
                "MartletPrimitives", "MartletClient", "MartletEtcdAPI", "MartletTransport", "MartletTransportSecurity",
                "MartletYAML", nio, posix, protobuf,
            ],
            in: "Sources/Libraries"),
        library(
            "EmbeddedStore",
            [
                "MartletSystemIO", "MartletIOInterfaces", "RemoteStore", "MartletServer", "MartletClient",
                "MartletTransport", nio, posix, logging,
            ],
            in: "Sources/Libraries"),
        library(
            "MartletKine",
            [
                "MartletSystemIO", "MartletIOInterfaces", "MartletPrimitives", "MartletWire", "MartletMVCC",
                "MartletLeasing", "MartletStateMachine", "MartletMemberCore",
                "MartletDataTransfer", "MartletDiagnosis", "MartletClient", "MartletEtcdAPI", "MartletTransport",
                "MartletTransportSecurity",
            ], in: "Sources/Operations"),
        library(
            "MartletUndelete",
            [
                "MartletPrimitives", "MartletMVCC", "MartletDataTransfer", "MartletBackups", "MartletClient",
                "MartletEtcdAPI", "RemoteStore", "MartletTransport",
            ],
            in: "Sources/Operations"),
        library("ResourceStore", ["RemoteStore", "EmbeddedStore"], in: "Sources/Libraries"),
        library(
            "MartletServerProcesses",
            [
                "MartletSystemIO", "MartletIOInterfaces", "MartletClient", "MartletEtcdAPI", "MartletTransportSecurity",
                nio, posix,
            ],
            in: "Sources/Testing"),
        library(
            "MartletToolSupport",
            [
                "MartletPrimitives", "MartletIOInterfaces", "MartletSystemIO", "MartletEtcdAPI", "RemoteStore",
                "MartletTransport", "MartletYAML", arguments,
                protobuf,
            ], in: "Sources/Operations"),
        library("MartletHostPlans", ["MartletPrimitives"], in: "Sources/Operations"),
        library(
            "MartletHost",
            [
                "MartletHostPlans", "MartletBackups", "MartletClient", "MartletDataTransfer", "MartletEtcdAPI",
                "MartletIOInterfaces", "MartletKine", "MartletMemberCore",
                "MartletMVCC",
                "MartletPrimitives", "RemoteStore", "MartletStateMachine", "MartletSystemIO", "MartletToolSupport",
                "MartletTransport",
                "MartletTransportSecurity", "MartletWire", "MartletYAML", nio, posix, protobuf,
            ], in: "Sources/Operations"),
        library(
            "MartletRestore",
            [
                "MartletHost", "MartletHostPlans", "MartletBackups", "MartletClient", "MartletDataTransfer",
                "MartletIOInterfaces", "MartletMemberCore", "MartletMVCC",
                "MartletPrimitives", "RemoteStore", "MartletStateMachine", "MartletSystemIO", "MartletToolSupport",
                "MartletTransport",
                "CMartletOpenSSL", "MartletYAML", "MartletTransportSecurity", nio, posix,
            ], in: "Sources/Operations"),
        library(
            "MartletDoctor",
            [
                "MartletHost", "MartletHostPlans", "MartletClient", "MartletDataTransfer", "MartletDiagnosis",
                "MartletEtcdAPI", "MartletIOInterfaces", "MartletLeasing",
                "MartletLMDBStore", "MartletMemberCore", "MartletMVCC", "MartletPrimitives", "RemoteStore",
                "MartletStateMachine", "MartletSystemIO",
                "MartletToolSupport", "MartletTransport", "MartletTransportSecurity", "MartletWriteAheadLog", nio,
                posix, concurrencyHelpers,
            ], in: "Sources/Operations"),
        library(
            "MartletHostSteps",
            [
                "MartletDoctor", "MartletHost", "MartletHostPlans", "MartletRestore", "MartletBackups", "MartletClient",
                "MartletDataTransfer", "MartletEtcdAPI",
                "MartletIOInterfaces", "MartletKine", "MartletMemberCore", "MartletPeers", "MartletPrimitives",
                "MartletSystemIO", "MartletToolSupport", "MartletTransport",
                "MartletTransportSecurity", "MartletVersioning", nio, protobuf,
            ], in: "Sources/Operations"),
        executable(
            "martletctl",
            [
                "MartletHost", "MartletHostPlans", "MartletHostSteps", "MartletRestore", "MartletDoctor",
                "MartletUndelete",
                "MartletLMDBStore", "MartletSystemIO", "MartletToolSupport", "RemoteStore", "MartletClient",
                "MartletEtcdAPI", "MartletTransport",
                "MartletTransportSecurity", "MartletMemberCore", "MartletVersioning", "MartletKine", "MartletPeers",
                "MartletStateMachine", "MartletDataTransfer", "MartletMVCC", "MartletIOInterfaces", "MartletPrimitives",
                "CMartletPlatform", arguments, nio,
                "MartletBackups", "MartletDiagnosis", "MartletLeasing", "MartletWriteAheadLog", posix,
                concurrencyHelpers, protobuf,
            ]),
        executable(
            "martlet-bench",
            [
                "MartletToolSupport", "MartletServerProcesses", "RemoteStore", "MartletClient", "MartletEtcdAPI",
                "MartletWire", "MartletPrimitives",
                "MartletTransport", "MartletTransportSecurity", arguments, nio, posix, concurrencyHelpers, protobuf,
            ]),

        // The conformance suite: knows the API, and nothing of the server.
        library(
            "MartletConformance",
            [
                "MartletSystemIO", "MartletServerProcesses", "MartletClient", "MartletEtcdAPI", "MartletWire",
                "MartletPrimitives", "MartletIOInterfaces", "MartletTransport",
                "MartletTransportSecurity", "MartletYAML", nio, posix, protobuf,
            ],
            in: "conformance/Sources"),
        executable(
            "martlet-conformance",
            [
                "MartletSystemIO", "MartletConformance", "MartletServerProcesses", "MartletClient",
                "MartletTransportSecurity", "MartletIOInterfaces", arguments,
            ],
            in: "conformance/Sources"),

        tests("PrimitivesTests", ["MartletPrimitives"]),
        tests("WireTests", ["MartletCodecFuzzing", "MartletWire", "MartletEtcdAPI", "MartletPrimitives", protobuf]),
        tests("RaftCoreTests", ["MartletRaftCore", "MartletPrimitives"], resources: [.copy("Data")]),
        tests(
            "WriteAheadLogTests",
            ["MartletFakes", "MartletSystemIO", "MartletWriteAheadLog", "MartletIOInterfaces", "MartletPrimitives"]),
        tests(
            "MVCCTests",
            [
                "MartletFakes", "MartletLMDBStore", "MartletSystemIO", "MartletMVCC", "MartletIOInterfaces",
                "MartletWire", "MartletPrimitives",
            ]),
        tests("WatchTests", ["MartletFakes", "MartletWatch", "MartletMVCC", "MartletWire", "MartletPrimitives"]),
        tests(
            "SnapshotsTests",
            [
                "MartletFakes", "MartletLMDBStore", "MartletSystemIO", "MartletSnapshots", "MartletMVCC",
                "MartletIOInterfaces", "MartletWire", "MartletEtcdAPI", "MartletPrimitives",
                "MartletServer", "MartletStateMachine",
                "MartletClient", "MartletTransport", nio, posix, logging,
            ]),
        tests(
            "EtcdFormatsTests",
            [
                "MartletSystemIO", "MartletEtcdFormats", "MartletIOInterfaces", "MartletPrimitives",
                "MartletStateMachine", "MartletWire",
            ]),
        tests(
            "DataTransferTests",
            [
                "MartletFakes", "MartletSystemIO", "MartletDataTransfer", "MartletIOInterfaces", "MartletMVCC",
                "MartletPrimitives", "MartletStateMachine", "MartletWire",
            ]),
        tests("FileFuzzingTests", ["MartletFileFuzzing", "MartletPrimitives"]),
        tests("DiagnosisTests", ["MartletDiagnosis", "MartletPrimitives"]),
        tests("HostPlansTests", ["MartletHostPlans"]),
        tests(
            "HostTests",
            [
                "MartletHost", "MartletHostPlans", "MartletDoctor", "MartletRestore", "MartletKine", "MartletBackups",
                "MartletDiagnosis", "MartletPrimitives", "MartletStateMachine",
            ]),
        tests(
            "BackupCoreTests",
            ["MartletBackupCore", "MartletBackupSimulator", "MartletPrimitives", "MartletStateMachine"]),
        tests("LeasingTests", ["MartletLeasing", "MartletMVCC", "MartletPrimitives"]),
        tests("AuthTests", ["MartletAuth", "MartletWire", "MartletPrimitives"]),
        tests(
            "MemberCoreTests",
            [
                "MartletFakes", "MartletMemberCore", "MartletStateMachine", "MartletRaftCore", "MartletWriteAheadLog",
                "MartletIOInterfaces", "MartletMVCC", "MartletWire",
                "MartletLeasing", "MartletAuth", "MartletSnapshots", "MartletPrimitives", "MartletSimulator",
            ]),
        tests(
            "TransportSecurityTests",
            [
                "MartletSystemIO", "MartletTestSupport", "MartletServerProcesses", "MartletTransportSecurity",
                "MartletIOInterfaces", nio, posix, embedded,
            ]),
        tests(
            "TransportTests",
            [
                "MartletTestSupport", "MartletServerProcesses", "MartletTransport", "MartletTransportSecurity",
                "MartletPrimitives", nio, posix, embedded,
            ]),
        tests(
            "PeersTests",
            [
                "MartletLMDBStore", "MartletSystemIO", "MartletTestSupport", "MartletServerProcesses", "MartletPeers",
                "MartletPrimitives", "MartletIOInterfaces",
                "MartletWire", "MartletRaftCore", "MartletMVCC", "MartletHost",
                "MartletSnapshots",
                "MartletTransport", "MartletTransportSecurity", nio, posix, logging,
            ]),
        tests(
            "SimulatorTests",
            [
                "MartletSimulator", "MartletPrimitives", "MartletIOInterfaces", "MartletRaftCore", "MartletMemberCore",
                "MartletStateMachine", "MartletMVCC",
                "MartletWire", "MartletServerProcesses",
            ]),
        tests(
            "ConformanceTests",
            [
                "MartletConformance", "MartletConformanceRuns", "MartletClient", "MartletTransport", "MartletWire",
                "MartletEtcdAPI", "MartletPrimitives", nio, posix,
                protobuf,
            ]),
        library("MartletConformanceRuns", ["MartletConformance"], in: "Tests"),
        tests("ConformanceUnitTests", ["MartletConformance", "MartletPrimitives"]),
        tests("ResourceCodecTests", ["RemoteStore", "MartletPrimitives", "MartletYAML"]),
        tests(
            "ResourceStoreTests",
            [
                "MartletTestSupport", "MartletServerProcesses", "ResourceStore", "RemoteStore", "EmbeddedStore",
                "MartletClient", "MartletEtcdAPI",
                "MartletPrimitives",
            ]),
        // Programs as users write them: with the default settings, and only the products that they import.
        .target(name: "ProgramOfRelease1", dependencies: ["ResourceStore"], path: "Tests/Programs/ProgramOfRelease1"),
        .target(
            name: "ProgramOfRelease2", dependencies: ["ResourceStore", "EmbeddedStore"],
            path: "Tests/Programs/ProgramOfRelease2"),
        .target(
            name: "ProgramOfRelease3", dependencies: ["RemoteStore", "EmbeddedStore"],
            path: "Tests/Programs/ProgramOfRelease3"),
        .target(name: "ProgramOfRelease5", dependencies: ["ResourceStore"], path: "Tests/Programs/ProgramOfRelease5"),
        .target(name: "ProgramOfRelease6", dependencies: ["ResourceStore"], path: "Tests/Programs/ProgramOfRelease6"),
        .target(name: "ManualExamples", dependencies: ["ResourceStore"], path: "Tests/Programs/ManualExamples"),
        tests(
            "EmbeddedStoreTests",
            [
                "MartletTestSupport", "EmbeddedStore", "ResourceStore", "ProgramOfRelease1", "ProgramOfRelease2",
                "ProgramOfRelease3", "ProgramOfRelease5", "ProgramOfRelease6", "ManualExamples",
            ]),
        tests(
            "ClientTests",
            [
                "martletctl", "MartletToolSupport", "MartletClient", "RemoteStore", "MartletTransport",
                "MartletEtcdAPI", "MartletPrimitives",
                "MartletDataTransfer", "MartletDiagnosis", "MartletUndelete", "MartletDoctor", "MartletHost",
                "MartletHostPlans", "MartletRestore", arguments, protobuf,
            ]),
        tests(
            "BenchTests",
            [
                "martlet-bench", "MartletToolSupport", "RemoteStore", "MartletEtcdAPI", "MartletPrimitives", arguments,
                protobuf,
            ]),
        tests(
            "BenchCommandTests",
            [
                "martlet-bench", "MartletTestSupport", "MartletServerProcesses", "MartletToolSupport", "RemoteStore",
                "MartletClient", "MartletEtcdAPI",
                "MartletPrimitives", arguments, protobuf, nio,
            ]),
        // Processes, clients and folders for the tests from outside.
        library(
            "MartletTestSupport",
            [
                "MartletServerProcesses", "MartletClient", "MartletTransport", "MartletEtcdAPI", nio, posix,
                concurrencyHelpers,
            ],
            in: "Tests"),
        tests("FirstStepsTests", ["MartletConformanceRuns", "MartletTestSupport", "MartletServerProcesses"]),
        tests(
            "ServerUnitTests",
            [
                "MartletBackups", "MartletDiagnosis", "MartletEtcdAPI", "MartletMemberCore", "MartletPeers",
                "MartletPrimitives", "MartletServer", "MartletServerProcesses",
                "MartletStateMachine", "MartletTestSupport", "MartletTransport", "MartletYAML", nio, posix, logging,
                concurrencyHelpers, protobuf,
            ]),
        tests(
            "ServerTests",
            [
                "MartletFakes", "MartletBackups", "MartletDataTransfer", "MartletMVCC",
                "MartletTestSupport", "MartletServerProcesses", "MartletServer", "MartletMemberCore", "MartletPeers",
                "MartletStateMachine", "MartletClient", "MartletConsole",
                "MartletTransport",
                "MartletEtcdAPI", "MartletPrimitives", "MartletWire", nio, posix, logging, concurrencyHelpers, protobuf,
            ]),
        tests(
            "ReleaseTests",
            [
                "MartletTestSupport", "MartletServerProcesses", "MartletClient", "MartletTransport", "MartletEtcdAPI",
                "MartletVersioning", nio, protobuf,
            ],
            resources: [.copy("Data")]),
        // What the clients of a cluster have seen, and the check that it is linearizable.
        library("MartletHistories", ["MartletEtcdAPI", concurrencyHelpers], in: "Tests"),
        tests("HistoriesTests", ["MartletHistories", "MartletEtcdAPI"]),
        tests(
            "ClusterTests",
            [
                "MartletTestSupport", "MartletServerProcesses", "MartletClient", "MartletTransport", "MartletEtcdAPI",
                "MartletPrimitives", "MartletWire", nio, posix,
                "MartletMemberCore", "MartletHistories", concurrencyHelpers, protobuf,
            ]),
    ]
)

// The fuzzer has libFuzzer's main function, so it is a part of the package only when `make fuzz` asks for it.
if Context.environment["MARTLET_FUZZ"] == "1" {
    package.targets.append(
        executable(
            "martlet-fuzz",
            ["MartletCodecFuzzing", "MartletWire", "MartletTransport", "MartletFileFuzzing", nio, embedded]))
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
}
