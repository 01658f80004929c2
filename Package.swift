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

/// `folder` is the folder of the target's layer.
func library(
    _ name: String, _ dependencies: [Target.Dependency], in folder: String, exclude: [String] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "\(folder)/\(name)", exclude: exclude, swiftSettings: settings)
}

func system(_ name: String, package: String? = nil) -> Target {
    .systemLibrary(name: name, path: "Sources/System/C/\(name)", providers: package.map { [.apt([$0])] })
}

/// A target without I/O of its own, clock and threads. Its random tests compute for minutes, so the build of `make test`
/// optimises it, although that is a debug build.
func core(_ name: String, _ dependencies: [Target.Dependency], in folder: String = "Sources/Core") -> Target {
    .target(
        name: name, dependencies: dependencies, path: "\(folder)/\(name)",
        swiftSettings: settings + (build == "dev" ? [.unsafeFlags(["-O"])] : []))
}

func executable(_ name: String, _ dependencies: [Target.Dependency], in folder: String = "Sources/Programs") -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: "\(folder)/\(name)", swiftSettings: settings)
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
        system("CLMDB", package: "liblmdb-dev"),
        system("CLibYAML", package: "libyaml-dev"),
        system("CNghttp2", package: "libnghttp2-dev"),
        system("COpenSSL", package: "libssl-dev"),
        system("CResolver"),
        system("CZlib", package: "zlib1g-dev"),
        .target(name: "CPlatform", path: "Sources/System/C/CPlatform", linkerSettings: [.linkedLibrary("crypt")]),
        .target(name: "CCurl", path: "Sources/System/C/CCurl"),
        .target(name: "CConsolePage", path: "Sources/Server/CConsolePage", exclude: ["Page"]),

        // The core: no I/O of its own, no clock, no threads.
        core("Primitives", ["CPlatform"]),
        core("Versioning", []),
        core("IOInterfaces", ["Primitives", "CPlatform"]),
        core("Wire", ["Primitives"]),
        core("RaftCore", ["Primitives"]),
        core("WriteAheadLog", ["Primitives", "IOInterfaces"]),
        core("MVCC", ["Primitives", "Wire", "CPlatform", collections]),
        core("Watch", ["Primitives", "Wire", "MVCC", collections]),
        core("Snapshots", ["Primitives", "MVCC", "CZlib"]),
        core("Leasing", ["Primitives", "MVCC", heap]),
        core("Auth", ["Primitives", "Wire", trees]),
        core("StateMachine", ["Primitives", "Wire", "RaftCore", "MVCC", "Leasing", "Auth"]),
        core(
            "EtcdFormats", ["Primitives", "IOInterfaces", "Wire", "RaftCore", "MVCC", "Snapshots", "StateMachine"],
            in: "Sources/Server"),
        library("Diagnosis", ["Primitives", "Wire", "MVCC", collections], in: "Sources/Server"),
        // The names of backups, and all decisions about them.
        core("BackupCore", ["Primitives", "MVCC", "StateMachine", collections]),
        // The decisions of a member: run by the server's threads and by the simulator alike.
        core(
            "MemberCore",
            [
                "Primitives", "IOInterfaces", "Wire", "RaftCore", "WriteAheadLog", "MVCC", "Leasing", "Auth",
                "StateMachine", collections,
            ]),

        // The machine: what the core reaches through its protocols.
        library("SystemIO", ["IOInterfaces", "Primitives", "CPlatform"], in: "Sources/System"),
        core("LMDBStore", ["MVCC", "Primitives", "CLMDB", "CPlatform"], in: "Sources/System"),

        // Their counterparts in memory, and a whole cluster of cores from one seed.
        core("Fakes", ["IOInterfaces", "MVCC", "Primitives", "CPlatform"], in: "Sources/Testing"),
        core("CodecFuzzing", ["Wire", "Primitives"], in: "Sources/Testing"),
        core(
            "Simulator",
            [
                "Fakes", "Primitives", "IOInterfaces", "Wire", "RaftCore", "WriteAheadLog", "MVCC", "Watch",
                "Snapshots",
                "Leasing", "Auth", "StateMachine", "MemberCore", collections, heap,
            ], in: "Sources/Testing"),
        core("BackupSimulator", ["BackupCore", "Primitives", "StateMachine", heap], in: "Sources/Testing"),
        core(
            "FileFuzzing",
            [
                "Fakes", "Primitives", "IOInterfaces", "Wire", "MVCC", "Snapshots", "Leasing", "StateMachine",
                "EtcdFormats",
            ],
            in: "Sources/Testing"),
        executable(
            "martlet-simulate", ["SystemIO", "Simulator", "BackupSimulator", "IOInterfaces", "Primitives", arguments]),

        // The shell: sockets, threads, configuration.
        library("YAML", ["CLibYAML", "Primitives"], in: "Sources/System"),
        library(
            "TransportSecurity", ["Primitives", "COpenSSL", "CPlatform", nio, posix, concurrencyHelpers],
            in: "Sources/Network"),
        library(
            "Transport",
            [
                "Primitives", "CNghttp2", "CPlatform", "CResolver", "CZlib", "TransportSecurity", nio, posix, http1,
                webSocket, concurrencyHelpers, collections,
            ], in: "Sources/Network"),
        library(
            "DataTransfer",
            [
                "LMDBStore", "SystemIO", "Primitives", "IOInterfaces", "WriteAheadLog", "MVCC", "Snapshots",
                "Leasing",
                "StateMachine",
                "EtcdFormats", "MemberCore", "TransportSecurity", "CPlatform", "CZlib", "Wire", "BackupCore",
            ], in: "Sources/Server"),
        library(
            "Backups",
            [
                "LMDBStore", "SystemIO", "Primitives", "IOInterfaces", "Wire", "MVCC", "Snapshots", "Leasing",
                "StateMachine", "MemberCore",
                "DataTransfer", "TransportSecurity", "CCurl", "COpenSSL", "CZlib", "BackupCore",
            ], in: "Sources/Server"),
        // The messages of the API as swift-protobuf types. The server does not link them.
        library("EtcdAPI", [protobuf], in: "Sources/Libraries", exclude: ["Protos"]),
        library(
            "Client",
            [
                "Primitives", "EtcdAPI", "Wire", "Transport", "TransportSecurity", nio, posix, http1,
                concurrencyHelpers, protobuf,
            ], in: "Sources/Libraries"),
        library(
            "Peers",
            [
                "LMDBStore", "SystemIO", "Primitives", "IOInterfaces", "Wire", "RaftCore", "MVCC", "Snapshots",
                "Transport",
                "TransportSecurity", nio, posix, logging, concurrencyHelpers, collections,
            ], in: "Sources/Network"),
        library(
            "Console",
            [
                "Primitives", "MVCC", "Diagnosis", "Transport", "TransportSecurity", "CConsolePage", nio,
                collections,
            ],
            in: "Sources/Server"),
        library(
            "Server",
            [
                "LMDBStore", "SystemIO", "Primitives", "IOInterfaces", "Wire", "RaftCore", "WriteAheadLog", "MVCC",
                "Watch", "Leasing", "Auth",
                "Snapshots", "StateMachine", "MemberCore", "Transport", "TransportSecurity", "EtcdFormats",
                "DataTransfer", "Console", "Diagnosis", "Backups", "BackupCore", "CZlib", "Versioning",
                "Peers", "YAML", "COpenSSL", "CPlatform", nio, posix, logging, collections, concurrencyHelpers,
            ], in: "Sources/Server"),
        executable("martlet", ["SystemIO", "Server", "IOInterfaces"]),

        // Libraries and tools for clients.
        library(
            "RemoteStore",
            ["Primitives", "Client", "EtcdAPI", "Transport", "TransportSecurity", "YAML", nio, posix, protobuf],
            in: "Sources/Libraries"),
        library(
            "EmbeddedStore",
            ["SystemIO", "IOInterfaces", "RemoteStore", "Server", "Client", "Transport", nio, posix, logging],
            in: "Sources/Libraries"),
        library(
            "Kine",
            [
                "SystemIO", "IOInterfaces", "Primitives", "Wire", "MVCC", "Leasing", "StateMachine", "MemberCore",
                "DataTransfer", "Diagnosis", "Client", "EtcdAPI", "Transport", "TransportSecurity",
            ], in: "Sources/Operations"),
        library(
            "Undelete",
            ["Primitives", "MVCC", "DataTransfer", "Backups", "Client", "EtcdAPI", "RemoteStore", "Transport"],
            in: "Sources/Operations"),
        library("ResourceStore", ["RemoteStore", "EmbeddedStore"], in: "Sources/Libraries"),
        library(
            "ServerProcesses", ["SystemIO", "IOInterfaces", "Client", "EtcdAPI", "TransportSecurity", nio, posix],
            in: "Sources/Testing"),
        library(
            "ToolSupport",
            [
                "Primitives", "IOInterfaces", "SystemIO", "EtcdAPI", "RemoteStore", "Transport", "YAML", arguments,
                protobuf,
            ], in: "Sources/Operations"),
        library("HostPlans", ["Primitives"], in: "Sources/Operations"),
        library(
            "Host",
            [
                "HostPlans", "Backups", "Client", "DataTransfer", "EtcdAPI", "IOInterfaces", "Kine", "MemberCore",
                "MVCC",
                "Primitives", "RemoteStore", "StateMachine", "SystemIO", "ToolSupport", "Transport",
                "TransportSecurity", "Wire", "YAML", nio, posix, protobuf,
            ], in: "Sources/Operations"),
        library(
            "Restore",
            [
                "Host", "HostPlans", "Backups", "Client", "DataTransfer", "IOInterfaces", "MemberCore", "MVCC",
                "Primitives", "RemoteStore", "StateMachine", "SystemIO", "ToolSupport", "Transport",
                "COpenSSL", "YAML", "TransportSecurity", nio, posix,
            ], in: "Sources/Operations"),
        library(
            "Doctor",
            [
                "Host", "HostPlans", "Client", "DataTransfer", "Diagnosis", "EtcdAPI", "IOInterfaces", "Leasing",
                "LMDBStore", "MemberCore", "MVCC", "Primitives", "RemoteStore", "StateMachine", "SystemIO",
                "ToolSupport", "Transport", "TransportSecurity", "WriteAheadLog", nio, posix, concurrencyHelpers,
            ], in: "Sources/Operations"),
        library(
            "HostSteps",
            [
                "Doctor", "Host", "HostPlans", "Restore", "Backups", "Client", "DataTransfer", "EtcdAPI",
                "IOInterfaces", "Kine", "MemberCore", "Peers", "Primitives", "SystemIO", "ToolSupport", "Transport",
                "TransportSecurity", "Versioning", nio, protobuf,
            ], in: "Sources/Operations"),
        executable(
            "martletctl",
            [
                "Host", "HostPlans", "HostSteps", "Restore", "Doctor", "Undelete",
                "LMDBStore", "SystemIO", "ToolSupport", "RemoteStore", "Client", "EtcdAPI", "Transport",
                "TransportSecurity", "MemberCore", "Versioning", "Kine", "Peers",
                "StateMachine", "DataTransfer", "MVCC", "IOInterfaces", "Primitives", "CPlatform", arguments, nio,
                "Backups", "Diagnosis", "Leasing", "WriteAheadLog", posix, concurrencyHelpers, protobuf,
            ]),
        executable(
            "martlet-bench",
            [
                "ToolSupport", "ServerProcesses", "RemoteStore", "Client", "EtcdAPI", "Wire", "Primitives",
                "Transport", "TransportSecurity", arguments, nio, posix, concurrencyHelpers, protobuf,
            ]),

        // The conformance suite: knows the API, and nothing of the server.
        library(
            "Conformance",
            [
                "SystemIO", "ServerProcesses", "Client", "EtcdAPI", "Wire", "Primitives", "IOInterfaces", "Transport",
                "TransportSecurity", "YAML", nio, posix, protobuf,
            ],
            in: "conformance/Sources"),
        executable(
            "martlet-conformance",
            ["SystemIO", "Conformance", "ServerProcesses", "Client", "TransportSecurity", "IOInterfaces", arguments],
            in: "conformance/Sources"),

        tests("PrimitivesTests", ["Primitives"]),
        tests("WireTests", ["CodecFuzzing", "Wire", "EtcdAPI", "Primitives", protobuf]),
        tests("RaftCoreTests", ["RaftCore", "Primitives"], resources: [.copy("Data")]),
        tests("WriteAheadLogTests", ["Fakes", "SystemIO", "WriteAheadLog", "IOInterfaces", "Primitives"]),
        tests("MVCCTests", ["Fakes", "LMDBStore", "SystemIO", "MVCC", "IOInterfaces", "Wire", "Primitives"]),
        tests("WatchTests", ["Fakes", "Watch", "MVCC", "Wire", "Primitives"]),
        tests(
            "SnapshotsTests",
            [
                "Fakes", "LMDBStore", "SystemIO", "Snapshots", "MVCC", "IOInterfaces", "Wire", "EtcdAPI", "Primitives",
                "Server", "StateMachine",
                "Client", "Transport", nio, posix, logging,
            ]),
        tests("EtcdFormatsTests", ["SystemIO", "EtcdFormats", "IOInterfaces", "Primitives", "StateMachine", "Wire"]),
        tests(
            "DataTransferTests",
            ["Fakes", "SystemIO", "DataTransfer", "IOInterfaces", "MVCC", "Primitives", "StateMachine", "Wire"]),
        tests("FileFuzzingTests", ["FileFuzzing", "Primitives"]),
        tests("DiagnosisTests", ["Diagnosis", "Primitives"]),
        tests("HostPlansTests", ["HostPlans"]),
        tests(
            "HostTests",
            ["Host", "HostPlans", "Doctor", "Restore", "Kine", "Backups", "Diagnosis", "Primitives", "StateMachine"]),
        tests("BackupCoreTests", ["BackupCore", "BackupSimulator", "Primitives", "StateMachine"]),
        tests("LeasingTests", ["Leasing", "MVCC", "Primitives"]),
        tests("AuthTests", ["Auth", "Wire", "Primitives"]),
        tests(
            "MemberCoreTests",
            [
                "Fakes", "MemberCore", "StateMachine", "RaftCore", "WriteAheadLog", "IOInterfaces", "MVCC", "Wire",
                "Leasing", "Auth", "Snapshots", "Primitives", "Simulator",
            ]),
        tests(
            "TransportSecurityTests",
            ["SystemIO", "TestSupport", "ServerProcesses", "TransportSecurity", "IOInterfaces", nio, posix, embedded]),
        tests(
            "TransportTests",
            ["TestSupport", "ServerProcesses", "Transport", "TransportSecurity", "Primitives", nio, posix, embedded]),
        tests(
            "PeersTests",
            [
                "LMDBStore", "SystemIO", "TestSupport", "ServerProcesses", "Peers", "Primitives", "IOInterfaces",
                "Wire", "RaftCore", "MVCC", "Host",
                "Snapshots",
                "Transport", "TransportSecurity", nio, posix, logging,
            ]),
        tests(
            "SimulatorTests",
            [
                "Simulator", "Primitives", "IOInterfaces", "RaftCore", "MemberCore", "StateMachine", "MVCC",
                "Wire", "ServerProcesses",
            ]),
        tests(
            "ConformanceTests",
            [
                "Conformance", "ConformanceRuns", "Client", "Transport", "Wire", "EtcdAPI", "Primitives", nio, posix,
                protobuf,
            ]),
        library("ConformanceRuns", ["Conformance"], in: "Tests"),
        tests("ConformanceUnitTests", ["Conformance", "Primitives"]),
        tests("ResourceCodecTests", ["RemoteStore", "Primitives", "YAML"]),
        tests(
            "ResourceStoreTests",
            [
                "TestSupport", "ServerProcesses", "ResourceStore", "RemoteStore", "EmbeddedStore", "Client", "EtcdAPI",
                "Primitives",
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
                "TestSupport", "EmbeddedStore", "ResourceStore", "ProgramOfRelease1", "ProgramOfRelease2",
                "ProgramOfRelease3", "ProgramOfRelease5", "ProgramOfRelease6", "ManualExamples",
            ]),
        tests(
            "ClientTests",
            [
                "martletctl", "ToolSupport", "Client", "RemoteStore", "Transport", "EtcdAPI", "Primitives",
                "DataTransfer", "Diagnosis", "Undelete", "Doctor", "Host", "HostPlans", "Restore", arguments, protobuf,
            ]),
        tests(
            "BenchTests", ["martlet-bench", "ToolSupport", "RemoteStore", "EtcdAPI", "Primitives", arguments, protobuf]),
        tests(
            "BenchCommandTests",
            [
                "martlet-bench", "TestSupport", "ServerProcesses", "ToolSupport", "RemoteStore", "Client", "EtcdAPI",
                "Primitives", arguments, protobuf, nio,
            ]),
        // Processes, clients and folders for the tests from outside.
        library(
            "TestSupport", ["ServerProcesses", "Client", "Transport", "EtcdAPI", nio, posix, concurrencyHelpers],
            in: "Tests"),
        tests("FirstStepsTests", ["ConformanceRuns", "TestSupport", "ServerProcesses"]),
        tests(
            "ServerUnitTests",
            [
                "Backups", "Diagnosis", "EtcdAPI", "MemberCore", "Peers", "Primitives", "Server", "ServerProcesses",
                "StateMachine", "TestSupport", "Transport", "YAML", nio, posix, logging, concurrencyHelpers, protobuf,
            ]),
        tests(
            "ServerTests",
            [
                "Fakes", "Backups", "DataTransfer", "MVCC",
                "TestSupport", "ServerProcesses", "Server", "MemberCore", "Peers", "StateMachine", "Client", "Console",
                "Transport",
                "EtcdAPI", "Primitives", "Wire", nio, posix, logging, concurrencyHelpers, protobuf,
            ]),
        tests(
            "ReleaseTests",
            ["TestSupport", "ServerProcesses", "Client", "Transport", "EtcdAPI", "Versioning", nio, protobuf],
            resources: [.copy("Data")]),
        // What the clients of a cluster have seen, and the check that it is linearizable.
        library("Histories", ["EtcdAPI", concurrencyHelpers], in: "Tests"),
        tests("HistoriesTests", ["Histories", "EtcdAPI"]),
        tests(
            "ClusterTests",
            [
                "TestSupport", "ServerProcesses", "Client", "Transport", "EtcdAPI", "Primitives", "Wire", nio, posix,
                "MemberCore", "Histories", concurrencyHelpers, protobuf,
            ]),
    ]
)

// The fuzzer has libFuzzer's main function, so it is a part of the package only when `make fuzz` asks for it.
if Context.environment["MARTLET_FUZZ"] == "1" {
    package.targets.append(
        executable("martlet-fuzz", ["CodecFuzzing", "Wire", "Transport", "FileFuzzing", nio, embedded]))
}

// These targets only plan and print, and optimising them would take a sixth of the release build. Loops over keys,
// objects or bytes belong in other targets.
if build == "release" {
    let unoptimised: Set<String> = ["HostPlans", "Host", "HostSteps", "Doctor", "Restore", "martletctl"]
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
