// swift-tools-version: 6.2
import PackageDescription

// Warnings are errors only in debug builds with the compiler that CI uses. A newer compiler may warn about more, which
// must not stop a user's `make demo`.
#if compiler(<6.4)
    let warnings: [SwiftSetting] = [.treatAllWarnings(as: .error, .when(configuration: .debug))]
#else
    let warnings: [SwiftSetting] = []
#endif

let settings: [SwiftSetting] = [.swiftLanguageMode(.v6), .enableUpcomingFeature("ExistentialAny")] + warnings

/// For code that tests run for minutes: it is optimized in debug builds too.
let optimized = settings + [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// For code that no cache hit runs: optimizing it for size shortens the release build.
let compact = settings + [.unsafeFlags(["-Osize"], .when(configuration: .release))]

/// The package of each module that is not one of the targets below.
let externalModules = [
    "ArgumentParser": "swift-argument-parser",
    "AsyncHTTPClient": "async-http-client",
    "DequeModule": "swift-collections",
    "Logging": "swift-log",
    "NIOCore": "swift-nio",
    "NIOEmbedded": "swift-nio",
    "NIOHTTP1": "swift-nio",
    "NIOPosix": "swift-nio",
    "NIOSSL": "swift-nio-ssl",
    "OrderedCollections": "swift-collections",
]

@MainActor func dependencies(_ modules: [String]) -> [Target.Dependency] {
    modules.map { name in
        externalModules[name].map { .product(name: name, package: $0) } ?? .target(name: name)
    }
}

@MainActor func library(
    _ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings, pages: [String] = []
) -> Target {
    .target(name: name, dependencies: dependencies(imports), exclude: pages, swiftSettings: flags)
}

@MainActor func program(_ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings) -> Target {
    .executableTarget(name: name, dependencies: dependencies(imports), swiftSettings: flags)
}

@MainActor func tests(_ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings) -> Target {
    .testTarget(name: name, dependencies: dependencies(imports), swiftSettings: flags)
}

// scripts/setup.sh installs the Debian packages.
let base: [Target] = [
    .systemLibrary(name: "CSHA", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CCipher", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CSodium", pkgConfig: "libsodium", providers: [.apt(["libsodium-dev"])]),
    .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
    .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
    .systemLibrary(name: "CDeflate", pkgConfig: "libisal", providers: [.apt(["libisal-dev"])]),
    .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
    .systemLibrary(name: "CPSL", pkgConfig: "libpsl", providers: [.apt(["libpsl-dev"])]),
    .systemLibrary(name: "CLibYAML", providers: [.apt(["libyaml-dev"])]),
    .systemLibrary(name: "CLinux"),
    .systemLibrary(name: "CHeap"),
    .target(name: "CCrashReport"),
    .target(name: "CCryptoSetup", dependencies: ["CCipher"]),
    .target(name: "CTOMLParser"),
    .target(name: "CVersion"),
    library("Support", ["CSHA", "CSodium", "DequeModule", "Logging"], optimized),
    library("Bandwidth", ["Support"], optimized),
    library("Problems", ["Support", "Logging"], compact),
    library("Certificates", ["Support", "CCipher"], compact),
]

let formats: [Target] = [
    library("Deflate", ["Support", "CDeflate"], optimized),
    library("ZstdRebuild", ["Support", "CZstd"], optimized),
    library("LayerDelta", ["Support", "Deflate", "ZstdRebuild", "CZstd"], optimized),
    library("OCI", ["Support"]),
    library("GoModule", ["Support", "Deflate", "CSodium", "CDeflate"]),
]

let network: [Target] = [
    library("HTTPFront", ["Support", "CLinux", "DequeModule", "NIOCore", "NIOPosix", "NIOSSL"]),
    library(
        "Upstream",
        [
            "Support", "Bandwidth", "Certificates", "CDeflate", "CPSL", "AsyncHTTPClient", "DequeModule",
            "Logging", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL",
        ]),
    library("ObjectStorage", ["Support", "Upstream", "CCipher", "NIOCore", "NIOPosix"], compact),
    library("FetchPlanning", ["Gossip"], optimized),
    library(
        "PeerExchange",
        [
            "Support", "Bandwidth", "Gossip", "FetchPlanning", "ChunkStore", "CCipher", "CSodium", "Logging",
            "NIOCore",
            "NIOPosix",
        ]),
]

let cache: [Target] = [
    library(
        "PullThrough",
        [
            "Support", "FetchPlanning", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
            "PeerExchange",
            "DequeModule", "Logging", "NIOCore", "NIOPosix",
        ]),
    library("Routing", ["Support", "ObjectStorage", "HTTPFront", "Upstream", "OCI", "GoModule", "Access"]),
    library(
        "GoProxyCore",
        [
            "Support", "HTTPFront", "Upstream", "ChunkStore", "PeerExchange", "PullThrough", "GoModule",
            "Access", "Logging", "NIOCore", "FeatureSettings", "Problems",
        ]),
    library(
        "GoGit",
        [
            "Support", "Bandwidth", "Upstream", "ChunkStore", "PullThrough", "GoModule", "GoProxyCore",
            "Certificates", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
        ], compact),
    library(
        "OCIClient",
        [
            "Support", "ObjectStorage", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "OCI", "Access",
            "Routing", "Logging", "FeatureSettings", "NIOCore",
        ]),
    library(
        "RegistryCore",
        [
            "Support", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "OCI", "Access", "Routing",
            "Logging",
        ]),
    library(
        "DeltaTransfer",
        [
            "Support", "Bandwidth", "Deflate", "LayerDelta", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
            "FetchPlanning", "PeerExchange", "PullThrough", "OCI", "GoModule", "OCIClient", "RegistryCore",
            "Logging", "NIOCore",
        ], compact),
    library("CopyPlacement", ["ChunkStore"], optimized),
    library(
        "ZoneCopies",
        [
            "Support", "Gossip", "ChunkStore", "PeerExchange", "PullThrough", "CopyPlacement", "StatusReport",
            "Logging", "OCI", "GoModule", "Problems",
        ],
        compact),
    library("Holds", [], compact),
    library(
        "Prefetch",
        [
            "Support", "HTTPFront", "OCI", "GoModule", "ChunkStore", "Routing", "GoProxyCore", "RegistryCore",
            "Holds", "PullThrough", "Upstream", "Logging",
        ], compact),
    library(
        "Workloads",
        [
            "Support", "Upstream", "FeatureSettings", "AsyncHTTPClient", "NIOCore", "NIOHTTP1", "NIOSSL",
            "ChunkStore", "Prefetch", "OCI", "StatusReport", "Logging", "CLibYAML", "Problems",
        ], compact),
    library(
        "Vulnerabilities",
        [
            "Support", "Deflate", "GoModule", "Bandwidth", "HTTPFront", "Upstream", "ChunkStore",
            "PullThrough", "StatusReport", "Prefetch", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
            "Problems",
        ], compact),
    library(
        "Selectors",
        ["Support", "ChunkStore", "OCI", "GoModule", "Routing", "StatusReport", "Workloads"], compact),
    library(
        "Warming",
        [
            "Support", "Bandwidth", "Gossip", "OCI", "GoModule", "StatusReport", "Prefetch", "Workloads",
            "Selectors", "NodeConfig", "Logging", "FeatureSettings",
        ], compact),
]

let hosted: [Target] = [
    library("HostedLog", ["Support", "OrderedCollections"], optimized),
    library(
        "BucketStore",
        [
            "Support", "Upstream", "ChunkStore", "PullThrough", "HostedLog", "ObjectStorage", "Logging",
            "Problems", "HostingProblems",
        ], compact),
    library("Retention", ["Support", "OCI", "Routing", "HostedLog"]),
    library(
        "Webhooks",
        [
            "Support", "Upstream", "StatusReport", "HostedLog", "DequeModule", "Logging", "Problems",
            "HostingProblems",
        ], compact),
    library(
        "Replication",
        [
            "Support", "Gossip", "Holds", "Bandwidth", "Upstream", "ChunkStore", "PeerExchange",
            "PullThrough", "OCI", "GoModule", "Routing", "GoProxyCore", "RegistryCore", "HostedLog",
            "ObjectStorage", "BucketStore", "Logging", "Problems", "HostingProblems", "StatusReport",
        ]),
    library(
        "Hosting",
        [
            "Support", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "OCI", "GoModule", "Access",
            "Routing", "StatusReport", "GoProxyCore", "GoGit", "OCIClient", "RegistryCore", "DeltaTransfer",
            "HostedLog", "Retention", "Replication", "BucketStore", "DequeModule", "Logging", "NIOCore",
            "Problems", "HostingProblems", "ProxyFront",
        ]),
    library(
        "Bundles",
        [
            "Support", "HTTPFront", "Gossip", "ChunkStore", "PullThrough", "OCI", "GoModule", "Routing",
            "GoProxyCore", "RegistryCore", "HostedLog", "Replication", "DeltaTransfer", "Logging", "NIOCore",
            "StatusReport",
        ], compact),
    library(
        "Backup",
        [
            "Support", "Upstream", "ObjectStorage", "BucketStore", "HTTPFront", "ChunkStore", "PullThrough",
            "OCI", "GoModule", "GoProxyCore", "RegistryCore", "HostedLog", "Replication", "NIOCore",
        ], compact),
    library(
        "HostingConfig",
        [
            "BucketStore", "Gossip", "Logging", "NIOPosix", "NodeCluster", "NodeConfig", "NodeEnvironment",
            "ObjectStorage", "Replication", "Support", "Upstream", "Webhooks",
        ], compact),
    library(
        "HostingFeature",
        [
            "ArgumentParser", "AsyncHTTPClient", "Backup", "BucketStore", "Bundles", "ChunkStore",
            "ContentAdmin", "ContentPolicy", "DeltaTransfer", "FeatureSettings", "GoGit", "GoModule",
            "GoProxyCore", "Gossip", "HTTPFront", "Holds", "HostedLog", "Hosting", "HostingConfig",
            "HostingProblems", "Logging", "NIOCore", "NodeCluster", "NodeCommands", "NodeConfig",
            "NodeEnvironment", "NodeHealth", "NodeLogging", "NodeRuntime", "OCI", "OCIClient",
            "ObjectStorage", "OperatorAPI", "PeerExchange", "Prefetch", "Problems", "ProxyFront",
            "PullThrough", "RegistryCore", "Replication", "Retention", "Routing", "Selectors", "StatusModel",
            "StatusReport", "Support", "Upstream", "Warming", "Webhooks", "Workloads",
        ], compact),
    library("HostingProblems", ["Problems"], compact),
]

let security: [Target] = [
    library(
        "AutoTLS",
        ["Support", "Certificates", "HTTPFront", "Gossip", "PeerExchange", "Logging", "NIOPosix"], compact),
    library(
        "Access",
        [
            "Support", "HTTPFront", "Upstream", "Gossip", "OCI", "GoModule", "CSodium", "AsyncHTTPClient",
            "Logging", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL",
        ]),
    library("Sigstore", ["Support", "Certificates", "GoModule"], compact),
    library(
        "Identity",
        [
            "Support", "Certificates", "HTTPFront", "Upstream", "Gossip", "PeerExchange", "PullThrough",
            "Access", "Logging", "NIOPosix", "FeatureSettings", "Problems",
        ], compact),
    library(
        "ContentPolicy",
        [
            "Support", "Prefetch", "PullThrough", "OCI", "GoModule", "Access", "StatusReport", "RegistryCore",
            "Sigstore", "Vulnerabilities", "Logging", "NIOPosix", "FeatureSettings",
        ], compact),
    library("NodeTrust", ["Certificates", "Gossip", "Support"], compact),
]

let fleet: [Target] = [
    library(
        "FleetModel",
        ["Support", "Problems", "Gossip", "Bandwidth", "OCI", "FleetProblems", "NodeTrust", "StatusModel"]),
    library(
        "FleetPlan",
        [
            "Support", "Gossip", "Bandwidth", "Upstream", "NodeConfig", "FleetModel", "Problems",
            "FleetProblems", "NodeTrust",
        ]),
    library("FleetUpgrade", ["Support", "Certificates", "OCI"], compact),
    library(
        "FleetPack",
        [
            "Support", "Bandwidth", "HTTPFront", "Upstream", "ChunkStore", "OCI", "GoModule", "LayerDelta",
            "PullThrough", "Routing", "OCIClient", "DeltaTransfer", "Prefetch", "FleetModel", "CZstd",
            "NIOCore",
        ], compact),
    library(
        "SiteClients",
        [
            "Support", "Certificates", "HTTPFront", "Upstream", "ChunkStore", "OCI", "GoModule", "Access",
            "AutoTLS", "Routing", "RegistryCore", "Prefetch", "NodeConfig", "NodeEnvironment", "FleetModel",
            "Problems", "PullThrough", "AsyncHTTPClient", "Logging", "NIOCore", "NIOSSL", "FleetConfig",
            "FleetProblems", "NodeTrust",
        ], compact),
    library(
        "FleetRelay",
        ["Support", "Upstream", "Gossip", "PeerExchange", "FleetModel", "NIOCore", "NodeTrust"], compact),
    library(
        "FleetSite",
        [
            "SiteClients", "FleetRelay", "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip",
            "ChunkStore", "PeerExchange", "OCI", "GoModule", "PullThrough", "Access", "Routing",
            "DeltaTransfer", "Prefetch", "Workloads", "NodeConfig", "NodeEnvironment", "FleetModel",
            "FleetPlan", "FleetPack", "Logging", "NIOCore", "StatusReport", "Problems", "FleetConfig",
            "FleetProblems", "NodeTrust",
        ], compact),
    library(
        "FleetHeadOffice",
        [
            "OperatorAPI", "FleetRelay", "Bandwidth", "Support", "Certificates", "HTTPFront", "Upstream",
            "Gossip", "ChunkStore", "PeerExchange", "OCI", "GoModule", "PullThrough", "Access",
            "RegistryCore", "DeltaTransfer", "Prefetch", "Workloads", "HostedLog", "Replication", "Hosting",
            "StatusReport", "NodeConfig", "FleetModel", "FleetPlan", "FleetPack", "FleetSite", "SiteClients",
            "Logging", "NIOCore", "AutoTLS", "FeatureSettings", "Routing", "Problems", "FleetConfig",
            "FleetPages", "FleetProblems", "HostingConfig", "NodeTrust",
        ], compact),
    library(
        "FleetSiteJoin",
        [
            "Support", "Bandwidth", "Certificates", "Upstream", "Gossip", "Access", "AutoTLS", "FleetModel",
            "FleetPlan", "FleetRelay", "NodeConfig", "NodeEnvironment", "NodeCluster", "AsyncHTTPClient",
            "Logging", "NIOCore", "NIOPosix", "NIOSSL", "Problems", "ClientJoin", "FleetConfig",
            "FleetProblems", "NodeTrust",
        ], compact),
    library(
        "HeadOfficeChart",
        [
            "Support", "AutoTLS", "Certificates", "FleetModel", "FleetHeadOffice", "NodeConfig",
            "NodeEnvironment", "NodeCluster", "StatusReport", "Workloads", "Problems", "FleetProblems",
            "Logging", "NodeTrust",
        ]),
    library(
        "HeadOfficeSetup",
        [
            "Support", "HTTPFront", "Gossip", "PullThrough", "AutoTLS", "Certificates", "FleetModel",
            "NodeConfig", "NodeEnvironment", "NodeCluster", "NIOCore", "FleetHeadOffice", "FleetSite",
            "PeerExchange", "Logging", "Problems", "FleetProblems", "NodeTrust",
        ], compact),
    library(
        "FleetConfig",
        [
            "Bandwidth", "FleetModel", "FleetProblems", "Gossip", "HostingConfig", "NodeConfig", "NodeTrust",
            "OCI", "Problems", "Support",
        ], compact),
    library(
        "FleetFeature",
        [
            "Access", "ArgumentParser", "AutoTLS", "Backup", "Bandwidth", "Bundles", "Certificates",
            "ChunkStore", "ClientConfig", "ClientJoin", "ClientProxy", "DeltaTransfer", "FleetConfig",
            "FleetHeadOffice", "FleetModel", "FleetPack", "FleetPages", "FleetPlan", "FleetProblems",
            "FleetSite", "FleetSiteJoin", "FleetUpgrade", "GoModule", "Gossip", "HTTPFront",
            "HeadOfficeChart", "HeadOfficeSetup", "Hosting", "HostingFeature", "MachineClients",
            "NodeCluster", "NodeCommands", "NodeConfig", "NodeEnvironment", "NodeHealth", "NodeLogging",
            "NodeRuntime", "NodeTrust", "OCI", "OperatorAPI", "Prefetch", "Problems", "PullThrough",
            "Routing", "Selectors", "SiteClients", "StatusModel", "StatusReport", "StatusUI", "Support",
            "Upstream", "Warming", "Workloads",
        ], compact),
    library(
        "FleetPages",
        [
            "Access", "FleetModel", "HTTPFront", "Problems", "StatusModel", "StatusReport", "StatusUI",
            "Support",
        ], compact),
    library("FleetProblems", ["HostingProblems", "Problems"], compact),
]

let node: [Target] = [
    .target(name: "CEmbeddedFiles", exclude: ["scripts", "page.css"]),
    library(
        "FeatureSettings",
        ["Support", "Certificates", "Upstream", "Gossip", "GoModule", "Access", "Sigstore"], compact),
    library(
        "StatusReport",
        [
            "Support", "Problems", "Holds", "Bandwidth", "Deflate", "HTTPFront", "Upstream", "Gossip",
            "ChunkStore", "PullThrough", "OCI", "GoModule", "Access", "Routing", "NodeConfig", "StatusModel",
        ]),
    library("OperatorAPI", ["Support", "HTTPFront", "PullThrough", "Access", "NIOCore"], compact),
    library(
        "StatusUI",
        [
            "OperatorAPI", "Support", "HTTPFront", "Upstream", "ChunkStore", "Access", "StatusReport",
            "CEmbeddedFiles", "StatusModel",
        ], compact),
    library(
        "NodeConfig",
        [
            "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "OCI", "GoModule", "Access", "Routing",
            "NIOCore", "NIOPosix", "CTOMLParser", "Certificates", "Sigstore", "ObjectStorage",
            "FeatureSettings", "Problems", "NodeTrust",
        ], compact),
    library(
        "NodeEnvironment",
        [
            "Support", "CLinux", "Bandwidth", "Certificates", "HTTPFront", "Upstream", "ObjectStorage",
            "Gossip", "ChunkStore", "AutoTLS", "OCI", "GoModule", "Access", "Identity", "Routing",
            "GoProxyCore", "GoGit", "OCIClient", "DeltaTransfer", "Sigstore", "ProxyFront", "NodeConfig",
            "Selectors", "Logging", "NIOCore", "NIOPosix", "FeatureSettings", "NodeTrust",
        ], compact),
    library(
        "ContainerdConfig", ["Support", "Upstream", "Access", "Logging", "NodeConfig", "Problems"], compact),
    library(
        "ClientProxy", ["Support", "CLinux", "HTTPFront", "Upstream", "NodeConfig", "GoModule", "NIOCore"],
        compact),
    library("NodeLogging", ["Support", "Problems", "PullThrough", "NodeConfig", "Logging"]),
    library(
        "NodeCluster",
        [
            "Workloads", "FeatureSettings", "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip",
            "ChunkStore", "PeerExchange", "PullThrough", "OCI", "Access", "Routing", "StatusReport",
            "ProxyFront", "NodeConfig", "NodeEnvironment", "NodeLogging", "Logging", "NIOCore", "NIOPosix",
            "ZoneCopies", "FetchPlanning", "Problems", "GoModule", "NodeTrust",
        ], compact),
    library(
        "NodeHealth",
        [
            "Support", "Certificates", "HTTPFront", "Upstream", "Gossip", "PeerExchange", "StatusReport",
            "OCIClient", "NodeConfig", "NodeEnvironment", "NodeCluster", "Logging", "NIOCore", "NIOPosix",
            "Problems", "ClientJoin", "NodeTrust", "StatusModel",
        ], compact),
    library(
        "ClientConfig",
        [
            "Support", "Certificates", "HTTPFront", "Upstream", "OCI", "GoModule", "Access", "Routing",
            "AutoTLS", "ProxyFront", "NodeConfig", "NodeEnvironment", "CEmbeddedFiles", "Logging", "NIOPosix",
            "RegistryCore", "NodeTrust",
        ], compact),
    library(
        "MachineClients",
        [
            "Support", "Problems", "Upstream", "OCI", "Routing", "Workloads", "ProxyFront", "NodeConfig",
            "NodeEnvironment", "ClientConfig", "ContainerdConfig", "Logging", "NIOPosix", "AutoTLS",
            "Certificates", "ClientProxy", "NodeTrust",
        ], compact),
    library(
        "ContentAdmin",
        [
            "OperatorAPI", "Support", "Holds", "Prefetch", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
            "PullThrough", "OCI", "GoModule", "Access", "StatusReport", "GoProxyCore", "GoGit",
            "RegistryCore", "ProxyFront", "NodeConfig", "Selectors", "NodeLogging", "NodeCluster", "NIOCore",
            "FetchPlanning", "PeerExchange", "ZoneCopies", "Problems",
        ], compact),
    library(
        "ClientAdmission",
        [
            "Access", "ClientConfig", "Gossip", "HTTPFront", "Logging", "NIOCore", "NodeCluster",
            "NodeConfig", "NodeTrust", "PeerExchange", "PullThrough", "Support",
        ], compact),
    library(
        "ClientJoin",
        [
            "AutoTLS", "Bandwidth", "Certificates", "Gossip", "HTTPFront", "Logging", "NIOCore", "NIOPosix",
            "NodeCluster", "NodeConfig", "NodeEnvironment", "NodeTrust", "OCI", "Problems", "Support",
            "Upstream",
        ], compact),
    library(
        "NodeCommands",
        [
            "CCryptoSetup",
            "Access", "ArgumentParser", "AutoTLS", "CCrashReport", "CVersion", "Certificates", "ChunkStore",
            "ClientConfig", "ClientJoin", "ClientProxy", "ContainerdConfig", "ContentAdmin", "ContentPolicy",
            "FeatureSettings", "GoModule", "Gossip", "HTTPFront", "Holds", "Identity", "Logging",
            "MachineClients", "NIOCore", "NIOPosix", "NodeCluster", "NodeConfig", "NodeEnvironment",
            "NodeHealth", "NodeLogging", "NodeRuntime", "NodeTrust", "OCI", "OperatorAPI", "Prefetch",
            "Problems", "ProxyFront", "PullThrough", "Routing", "Selectors", "Sigstore", "StatusModel",
            "StatusReport", "StatusUI", "Support", "Upstream", "Warming", "Workloads",
        ], compact),
    library(
        "NodeRuntime",
        [
            "Access", "ArgumentParser", "AsyncHTTPClient", "AutoTLS", "Bandwidth", "CHeap", "CVersion",
            "Certificates", "ChunkStore", "ClientAdmission", "ClientConfig", "ClientJoin", "ContainerdConfig",
            "ContentAdmin", "ContentPolicy", "CopyPlacement", "DeltaTransfer", "FetchPlanning", "GoGit",
            "GoModule", "GoProxyCore", "Gossip", "HTTPFront", "Holds", "Identity", "Logging",
            "MachineClients", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL", "NodeCluster", "NodeConfig",
            "NodeEnvironment", "NodeHealth", "NodeLogging", "NodeTrust", "OCI", "OCIClient", "OperatorAPI",
            "PeerExchange", "Prefetch", "Problems", "ProxyFront", "PullThrough", "RegistryCore", "Routing",
            "Selectors", "StatusModel", "StatusReport", "StatusUI", "Support", "Upstream", "Vulnerabilities",
            "Warming", "Workloads", "ZoneCopies",
        ], compact),
    library("StatusModel", ["Problems", "Support"], compact),
]

let topLevel: [Target] = [
    library(
        "Gossip", ["Support", "CSodium", "Logging", "NIOCore", "NIOPosix"], optimized,
        pages: ["wire-formats.md"]),
    library(
        "ChunkStore",
        ["Support", "Deflate", "CLZ4", "CSQLite", "CLinux", "DequeModule", "Logging"], optimized,
        pages: ["store-format.md"]),
    library(
        "ProxyFront",
        [
            "Support", "Bandwidth", "NIOCore", "Prefetch", "HTTPFront", "Upstream", "ChunkStore",
            "PeerExchange", "PullThrough", "OCI", "GoModule", "Access", "Routing", "StatusReport",
            "GoProxyCore", "GoGit", "OCIClient", "RegistryCore", "DeltaTransfer", "Logging",
            "FeatureSettings", "Problems", "DequeModule",
        ]),
    program("EdgeNode", ["FleetFeature", "HostingFeature", "NodeCommands", "NodeRuntime"], compact),
]

// Helpers that use `@testable import` are test targets, so that release builds leave them out.
let testSupport: [Target] = [
    program(
        "DownloadSimulation",
        [
            "Support", "FetchPlanning", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
            "PeerExchange",
            "PullThrough", "Logging", "NIOCore", "ServerTesting",
        ]),
    program("EncoderDigests", ["Support", "Deflate"], optimized),
    library(
        "GossipSimulation", ["Support", "Gossip", "FetchPlanning", "ChunkStore", "PeerExchange"],
        optimized),
    program("GossipTrace", ["GossipSimulation"]),
    program(
        "LyingNode",
        ["Support", "Gossip", "ChunkStore", "PeerExchange", "Logging", "NIOCore", "NIOPosix"]
    ),
    tests("ModuleTestSupport", ["Support", "Gossip", "GoModule", "ServerTesting"]),
    tests("NodeTestSupport", []),
    tests("ProblemTestSupport", ["Problems", "Logging"]),
    tests(
        "ProxyTestSupport",
        [
            "Support", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange", "PullThrough", "OCI",
            "GoModule", "Access", "Routing", "StatusReport", "GoProxyCore", "OCIClient", "ProxyFront",
            "ModuleTestSupport", "ServerTesting", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
        ]),
    library("ServerTesting", ["Support", "HTTPFront", "NIOCore", "NIOPosix"]),
    program("StoreCrasher", ["Support", "ChunkStore", "Logging"]),
    tests("StoreTestSupport", ["Support", "ChunkStore", "Logging"], optimized),
    program("CacheNode", ["NodeCommands"]),
]

let testSuites: [Target] = [
    tests("SupportTests", ["Support", "ServerTesting", "NodeTestSupport", "Logging"]),
    tests(
        "ZoneCopiesTests",
        [
            "Support", "ChunkStore", "PeerExchange", "PullThrough", "CopyPlacement", "StatusReport",
            "ZoneCopies", "OCI", "Problems", "ServerTesting",
        ]),
    tests(
        "ZoneSimulationTests",
        [
            "Support", "Gossip", "ChunkStore", "PeerExchange", "PullThrough", "CopyPlacement", "ZoneCopies",
            "ServerTesting",
        ],
        optimized),
    tests("DownloadSimulationTests", ["DownloadSimulation", "ServerTesting"]),
    tests("BandwidthTests", ["Support", "Bandwidth"]),
    tests("DeflateTests", ["Support", "Deflate", "StoreTestSupport"], optimized),
    tests(
        "LayerDeltaTests",
        ["Support", "Deflate", "ZstdRebuild", "LayerDelta", "StoreTestSupport"], optimized),
    tests(
        "HTTPFrontTests",
        ["Support", "HTTPFront", "ServerTesting", "StoreTestSupport", "NIOCore", "NIOEmbedded", "NIOPosix"]),
    tests(
        "UpstreamTests",
        [
            "Support", "Bandwidth", "HTTPFront", "Upstream", "ServerTesting", "AsyncHTTPClient", "Logging",
            "NIOCore", "NIOPosix", "NIOSSL",
        ]),
    tests(
        "GossipTests",
        [
            "Support", "Gossip", "GossipSimulation", "GossipTrace", "ServerTesting", "Logging", "NIOCore",
            "NIOPosix",
        ]),
    tests(
        "ChunkStoreTests",
        [
            "Support", "Deflate", "ChunkStore", "ServerTesting", "StoreCrasher", "StoreTestSupport",
            "Logging",
        ], optimized),
    tests(
        "PeerExchangeTests",
        [
            "Support", "FetchPlanning", "Bandwidth", "Gossip", "ChunkStore", "PeerExchange", "ServerTesting",
            "Logging",
            "NIOCore", "NIOPosix",
        ]),
    tests(
        "PullThroughTests",
        [
            "Support", "Bandwidth", "Upstream", "Gossip", "ChunkStore", "FetchPlanning", "PeerExchange",
            "PullThrough", "ServerTesting", "Logging", "NIOCore",
        ]),
    tests("OCITests", ["Support", "OCI"]),
    tests("GoModuleTests", ["Support", "GoModule", "ModuleTestSupport", "ServerTesting"]),
    tests(
        "AccessTests",
        [
            "Support", "HTTPFront", "Upstream", "OCI", "GoModule", "Access", "ProxyTestSupport",
            "ServerTesting", "Logging", "NIOCore", "NIOPosix",
        ]),
    tests("HoldsTests", ["Holds", "HostedLog"]),
    tests("RetentionTests", ["Support", "OCI", "Routing", "HostedLog", "Retention"]),
    tests("RoutingTests", ["Upstream", "OCI", "Routing"]),
    tests("StatusReportTests", ["Support", "Gossip", "StatusReport"]),
    tests(
        "GoProxyCoreTests",
        [
            "Support", "Upstream", "ChunkStore", "PullThrough", "GoModule", "GoProxyCore",
            "ModuleTestSupport",
            "ProxyTestSupport", "ServerTesting", "FeatureSettings",
        ]),
    tests(
        "GoGitTests",
        ["Support", "GoModule", "GoGit", "ProxyTestSupport", "ServerTesting", "FeatureSettings"]),
    tests(
        "OCIClientTests",
        [
            "Support", "HTTPFront", "Upstream", "ChunkStore", "OCI", "Routing", "OCIClient",
            "ProxyTestSupport", "ServerTesting", "NIOCore", "NIOPosix", "NIOSSL", "FeatureSettings",
        ]),
    tests(
        "RegistryCoreTests",
        [
            "Support", "Upstream", "ChunkStore", "PullThrough", "OCI", "RegistryCore", "ProxyTestSupport",
            "Logging", "HTTPFront",
        ]),
    tests(
        "DeltaTransferTests",
        [
            "Support", "HTTPFront", "Upstream", "PullThrough", "OCI", "GoModule", "DeltaTransfer",
            "FetchPlanning", "Gossip", "PeerExchange", "ServerTesting", "LayerDelta",
        ]),
    tests("IdentityTests", ["Identity", "Gossip", "Access", "FeatureSettings"]),
    tests("SigstoreTests", ["Sigstore", "Support", "Certificates", "NodeTestSupport"]),
    tests(
        "SiteClientsTests",
        [
            "SiteClients", "FleetModel", "HTTPFront", "Problems", "RegistryCore", "Support", "ServerTesting",
            "FleetProblems",
        ]),
    tests("FleetSiteTests", ["FleetSite", "Gossip", "FleetModel", "NodeTestSupport", "Logging"]),
    tests(
        "FleetPlanTests",
        [
            "FleetPlan", "FleetModel", "Support", "Bandwidth", "Gossip", "OCI", "ServerTesting", "NodeConfig",
            "Problems", "Upstream", "FleetProblems", "NodeTrust",
        ]),
    tests(
        "FleetHeadOfficeTests",
        [
            "FleetHeadOffice", "FleetSite", "FleetPlan", "FleetModel", "Support", "Gossip", "NodeTestSupport",
            "Logging", "NodeTrust",
        ]),
    tests("FleetRelayTests", ["FleetRelay", "Support", "Gossip", "NodeTestSupport"]),
    tests("FleetPackTests", ["FleetPack", "Support", "OCI", "NodeTestSupport"]),
    tests(
        "DiagnosticsTests",
        ["FleetHeadOffice", "FleetModel", "Gossip", "NodeLogging", "NodeTestSupport", "Support", "Logging"]),
    tests("BackupTests", ["Backup", "Support", "NodeTestSupport"]),
    tests("ObjectStorageTests", ["ObjectStorage", "Support", "Upstream"]),
    tests("BucketStoreTests", ["BucketStore"]),
    tests("CertificatesTests", ["Certificates", "ServerTesting"]),
    tests("AutoTLSTests", ["AutoTLS", "Certificates", "Gossip"]),
    tests("VulnerabilitiesTests", ["Vulnerabilities", "GoModule", "NodeTestSupport", "NIOCore"]),
    tests("WebhooksTests", ["Webhooks", "NodeTestSupport"]),
    tests("ContentPolicyTests", ["ContentPolicy", "Support", "NodeTestSupport", "Logging"]),
    tests(
        "FleetModelTests",
        [
            "Support", "Problems", "Gossip", "OCI", "FleetModel", "ServerTesting", "FleetProblems",
            "NodeTrust", "StatusModel",
        ]),
    tests(
        "FleetSiteJoinTests",
        [
            "Support", "Gossip", "FleetModel", "FleetSiteJoin", "NodeConfig", "NodeEnvironment",
            "NodeTestSupport", "ServerTesting", "Logging", "ClientJoin", "FleetConfig", "NodeTrust",
        ]),
    tests(
        "InputLimitsTests",
        ["Support", "Gossip", "FleetModel", "FleetHeadOffice", "NodeConfig", "NodeTestSupport", "NodeTrust"]),
    tests(
        "WorkloadsTests",
        ["Support", "FeatureSettings", "StatusReport", "Workloads", "ServerTesting", "Problems", "OCI"]),
    tests("PrefetchTests", ["Support", "OCI", "Prefetch"]),
    tests(
        "WarmingTests",
        [
            "Support", "Bandwidth", "OCI", "Routing", "Holds", "Prefetch", "NodeConfig", "StatusReport",
            "Selectors", "Warming", "Logging", "NodeTestSupport", "ServerTesting",
        ]),
    tests("HostedLogTests", ["Support", "HostedLog", "ServerTesting"], optimized),
    tests(
        "HostingTests",
        [
            "Support", "Upstream", "ChunkStore", "PeerExchange", "PullThrough", "OCI", "GoModule", "Access",
            "Routing", "StatusReport", "GoProxyCore", "OCIClient", "RegistryCore", "HostedLog", "Replication",
            "Hosting", "ProxyFront", "ModuleTestSupport", "ProxyTestSupport", "ServerTesting", "Logging",
            "NIOPosix",
        ]),
    tests(
        "ProxyFrontTests",
        [
            "Support", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange", "PullThrough", "OCI",
            "GoModule", "Access", "Routing", "GoProxyCore", "ProxyFront", "ModuleTestSupport",
            "ProxyTestSupport", "ServerTesting", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
            "OCIClient",
        ]),
    tests(
        "StatusUITests",
        [
            "HTTPFront", "OCI", "Access", "FleetModel", "StatusReport", "GoGit", "OCIClient", "StatusUI",
            "ProxyTestSupport", "ServerTesting", "Problems", "FleetPages",
        ]),
    tests("BundlesTests", ["Support", "ChunkStore", "Bundles", "NodeTestSupport"]),
    tests(
        "NodeConfigTests",
        [
            "Support", "HTTPFront", "Upstream", "Routing", "FleetModel", "NodeConfig", "NodeTestSupport",
            "Problems", "Gossip", "FleetConfig", "NodeTrust",
        ]),
    tests(
        "NodeEnvironmentTests",
        ["NodeConfig", "NodeEnvironment", "NodeTestSupport", "OCI", "Support", "Upstream"]),
    tests("NodeLoggingTests", ["Logging", "NodeLogging", "NodeTestSupport", "PullThrough"]),
    tests(
        "ProblemsTests", ["Problems", "ProblemTestSupport", "Logging", "FleetProblems", "HostingProblems"]),
    tests("ClientProxyTests", ["ClientProxy"]),
    tests("MachineClientsTests", ["MachineClients", "NodeConfig", "OCI", "Support", "NodeTestSupport"]),
    tests("ContainerdConfigTests", ["ContainerdConfig", "NodeConfig", "Problems"]),
    tests(
        "ClientConfigTests",
        [
            "Access", "ClientConfig", "FleetModel", "HTTPFront", "Logging", "NodeConfig", "NodeEnvironment",
            "NodeTestSupport", "Support", "NodeTrust",
        ]),
    tests(
        "EdgeNodeTests",
        [
            "OperatorAPI", "ContentAdmin", "FleetHeadOffice", "FleetModel", "Support", "Holds", "Bandwidth",
            "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange", "NodeEnvironment", "NodeLogging",
            "NodeCluster", "NodeHealth", "PullThrough", "OCI", "Prefetch", "Warming", "GoModule", "Access",
            "Routing", "StatusReport", "HostedLog", "Replication", "Hosting", "StatusUI", "Selectors",
            "Bundles", "NodeConfig", "EdgeNode", "NodeTestSupport", "ServerTesting", "ArgumentParser",
            "Workloads", "Logging", "NIOCore", "Problems", "ProblemTestSupport", "FleetConfig",
            "FleetFeature", "FleetPages", "HostingConfig", "HostingFeature", "NodeCommands", "NodeRuntime",
            "StatusModel",
        ]),
    tests("HeadOfficeSetupTests", ["HeadOfficeSetup"]),
    tests("ClientTests", ["Support", "NodeTestSupport", "ServerTesting", "EdgeNode"]),
    tests("ClusterTests", ["LyingNode", "EdgeNode"]),
    tests("ClientJoinTests", ["ClientJoin", "NodeConfig", "NodeTrust"]),
    tests("FleetConfigTests", ["FleetConfig", "NodeConfig"]),
    tests("FleetPagesTests", ["FleetModel", "FleetPages", "StatusReport"]),
    tests("HostingConfigTests", ["BucketStore", "NodeCluster"]),
    tests("NodeTrustTests", ["Certificates", "Gossip", "NodeTrust", "Support"]),
]

let folders: KeyValuePairs<String, [Target]> = [
    "Sources/Base": base,
    "Sources/Formats": formats,
    "Sources/Network": network,
    "Sources/Cache": cache,
    "Sources/Hosted": hosted,
    "Sources/Security": security,
    "Sources/Fleet": fleet,
    "Sources/Node": node,
    "Sources": topLevel,
    "Tests/Support": testSupport,
    "Tests": testSuites,
]

/// Returns the target with its sources in a subfolder of `folder`.
@MainActor func place(_ target: Target, in folder: String) -> Target {
    target.path = "\(folder)/\(target.name)"
    return target
}

let targets = folders.flatMap { folder, targets in targets.map { place($0, in: folder) } }
let targetsByName = Dictionary(uniqueKeysWithValues: targets.map { ($0.name, $0) })

/// Returns the names, and those of all targets that they depend on, directly or not.
@MainActor func closure(of names: [String]) -> Set<String> {
    var (found, pending) = (Set<String>(), names)
    while let name = pending.popLast() {
        guard found.insert(name).inserted, let target = targetsByName[name] else { continue }
        for case .targetItem(let dependency, _) in target.dependencies { pending.append(dependency) }
    }
    return found
}

// SwiftPM recompiles a target only when a direct dependency has changed. Its code also depends on the layout of
// the structs in indirect ones, so the program would crash after one of them has gained a field.
for target in targets {
    var indirect = closure(of: [target.name]).subtracting([target.name])
    for case .targetItem(let dependency, _) in target.dependencies { indirect.remove(dependency) }
    target.dependencies += dependencies(indirect.sorted())
}

// All test targets go into one bundle. scripts/build-tests.sh names those that a selection of tests needs.
let selection = closure(
    of: (Context.environment["TEST_TARGETS"] ?? "").split(separator: " ").map(String.init))

let package = Package(
    name: "edgenode",
    products: [
        .executable(name: "edgenode", targets: ["EdgeNode"])
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", exact: "2.37.6"),
        .package(url: "https://github.com/swift-server/async-http-client", exact: "1.37.0"),
        // The indirect dependencies; scripts/check_pins.py fails if one is missing. SwiftPM warns that no target
        // uses them. The default traits of swift-configuration would link Foundation.
        .package(url: "https://github.com/apple/swift-algorithms", exact: "1.2.1"),
        .package(url: "https://github.com/apple/swift-asn1", exact: "1.7.4"),
        .package(url: "https://github.com/apple/swift-async-algorithms", exact: "1.1.4"),
        .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-certificates", exact: "1.21.1"),
        .package(url: "https://github.com/apple/swift-configuration", exact: "1.4.0", traits: []),
        .package(url: "https://github.com/apple/swift-crypto", exact: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", exact: "1.7.3"),
        .package(url: "https://github.com/apple/swift-http-structured-headers", exact: "1.7.0"),
        .package(url: "https://github.com/apple/swift-http-types", exact: "1.8.0"),
        .package(url: "https://github.com/apple/swift-nio-extras", exact: "1.35.2"),
        .package(url: "https://github.com/apple/swift-nio-http2", exact: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-transport-services", exact: "1.28.0"),
        .package(url: "https://github.com/apple/swift-numerics", exact: "1.1.1"),
        .package(url: "https://github.com/apple/swift-service-context", exact: "1.5.1"),
        .package(url: "https://github.com/apple/swift-system", exact: "1.8.1"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", exact: "2.13.0"),
    ],
    targets: targets.filter { !$0.isTest || selection.isEmpty || selection.contains($0.name) },
    // The standard of the precompiled header in scripts/swift-build.sh.
    cxxLanguageStandard: .cxx17
)
