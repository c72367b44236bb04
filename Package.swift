// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .treatAllWarnings(as: .error),
]

/// For code that tests run for minutes: it is optimized in debug builds too.
let optimized = settings + [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// For code that no cache hit runs: optimizing it for size shortens the release build.
let compact = settings + [.unsafeFlags(["-Osize"], .when(configuration: .release))]

/// The build metadata of the version (scripts/version.sh). It is set only for release builds.
let build = Context.environment["EDGENODE_BUILD"].flatMap { $0.isEmpty ? nil : "\"+\($0)\"" }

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

@MainActor func library(_ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings) -> Target {
    .target(name: name, dependencies: dependencies(imports), swiftSettings: flags)
}

@MainActor func program(_ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings) -> Target {
    .executableTarget(name: name, dependencies: dependencies(imports), swiftSettings: flags)
}

@MainActor func tests(_ name: String, _ imports: [String], _ flags: [SwiftSetting] = settings) -> Target {
    .testTarget(name: name, dependencies: dependencies(imports), swiftSettings: flags)
}

extension Target {
    /// This target, with its sources in Tests/Support.
    var inTestSupport: Target {
        path = "Tests/Support/\(name)"
        return self
    }
}

let package = Package(
    name: "edgenode",
    products: [
        .executable(name: "edgenode", targets: ["EdgeNode"])
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
    ],
    targets: [
        // scripts/setup.sh installs the Debian packages.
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
        .target(name: "CCryptoSetup", dependencies: ["CCipher"]),
        .target(name: "CTOMLParser"),
        .target(name: "CClientScripts", exclude: ["scripts"]),
        .target(name: "CVersion", cSettings: build.map { [.define("BUILD", to: $0)] }),

        // A target imports only those above it. docs/internals/architecture.md describes each one.
        library("Support", ["CSHA", "CSodium", "DequeModule", "Logging"], optimized),
        library("InputLimits", [], optimized),
        library("FileRecovery", ["Support", "Logging"], compact),
        library("Bandwidth", ["Support"], optimized),
        library("Deflate", ["Support", "CDeflate"], optimized),
        library("ZstdRebuild", ["Support", "CZstd"], optimized),
        library("LayerDelta", ["Support", "Deflate", "ZstdRebuild", "CZstd"], optimized),
        library("Certificates", ["Support", "CCipher"], compact),
        library("HTTPFront", ["Support", "CLinux", "DequeModule", "NIOCore", "NIOPosix", "NIOSSL"]),
        library(
            "Upstream",
            [
                "Support", "Bandwidth", "Certificates", "CDeflate", "CPSL", "AsyncHTTPClient", "DequeModule",
                "Logging",
                "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL",
            ]),
        library("ObjectStorage", ["Support", "Upstream", "CCipher", "NIOCore", "NIOPosix"], compact),
        library("Gossip", ["Support", "CSodium", "Logging", "NIOCore", "NIOPosix"], optimized),
        library(
            "ChunkStore", ["Support", "Deflate", "CLZ4", "CSQLite", "CLinux", "DequeModule", "Logging"],
            optimized),
        library(
            "PeerExchange",
            [
                "Support", "Bandwidth", "Deflate", "Gossip", "ChunkStore", "CCipher", "CSodium", "Logging",
                "NIOCore", "NIOPosix",
            ]),
        library(
            "PullThrough",
            [
                "Support", "Bandwidth", "Deflate", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
                "PeerExchange", "DequeModule", "Logging", "NIOCore", "NIOPosix",
            ]),
        library(
            "AutoTLS",
            ["Support", "Certificates", "HTTPFront", "Gossip", "PeerExchange", "Logging", "NIOPosix"], compact
        ),
        library("OCI", ["Support"]),
        library("GoModule", ["Support", "Deflate", "CSodium", "CDeflate"]),
        library("ContentAPI", ["Support", "HTTPFront", "OCI", "GoModule"], compact),
        library(
            "Access",
            [
                "Support", "HTTPFront", "Upstream", "Gossip", "OCI", "GoModule", "CSodium",
                "AsyncHTTPClient", "Logging", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL",
            ]),
        library("Sigstore", ["Support", "Certificates", "GoModule"], compact),
        library(
            "FeatureSettings",
            ["Support", "Certificates", "Upstream", "Gossip", "GoModule", "Access", "Sigstore"], compact),
        library(
            "Kubernetes",
            ["Support", "Upstream", "FeatureSettings", "AsyncHTTPClient", "NIOCore", "NIOHTTP1", "NIOSSL"],
            compact),
        library(
            "Identity",
            [
                "Support", "Certificates", "HTTPFront", "Upstream", "Gossip", "PeerExchange", "PullThrough",
                "Access", "Logging", "NIOPosix", "FeatureSettings",
            ], compact),
        library(
            "Routing", ["Support", "ObjectStorage", "HTTPFront", "Upstream", "OCI", "GoModule", "Access"]),
        library("SiteInventory", ["Support", "Gossip"], compact),
        library("Fleet", ["Support", "Bandwidth", "Gossip", "OCI", "SiteInventory", "InputLimits"], compact),
        library(
            "StatusReport",
            [
                "Fleet",
                "Support", "Bandwidth", "Deflate", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
                "PullThrough", "OCI", "GoModule", "Access",
            ]),
        library(
            "Enrollment",
            [
                "Support", "Certificates", "HTTPFront", "Upstream", "Gossip", "PullThrough", "Access",
                "SiteInventory", "Fleet", "InputLimits", "Logging", "NIOCore",
            ], compact),
        library(
            "GoProxyCore",
            [
                "Support", "HTTPFront", "Upstream", "ChunkStore", "PeerExchange", "PullThrough", "GoModule",
                "Access", "Logging", "NIOCore", "FeatureSettings",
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
                "Support", "ObjectStorage", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "OCI",
                "Access", "Routing",
                "StatusReport", "Logging", "FeatureSettings",
            ]),
        library(
            "RegistryCore",
            [
                "Support", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "OCI", "Access", "Routing",
                "OCIClient", "Logging",
            ]),
        library(
            "DeltaTransfer",
            [
                "Support", "Bandwidth", "Deflate", "LayerDelta", "HTTPFront", "Upstream", "ChunkStore",
                "PeerExchange",
                "PullThrough", "OCI", "GoModule", "OCIClient", "RegistryCore", "Logging", "NIOCore",
            ], compact),
        library(
            "Prefetch",
            [
                "Support", "ChunkStore", "OCI", "GoModule", "ContentAPI", "Routing",
                "GoProxyCore", "RegistryCore", "Logging", "FileRecovery",
            ], compact),
        library(
            "Workloads",
            [
                "Support", "Upstream", "ChunkStore", "ContentAPI", "OCI", "Prefetch", "AsyncHTTPClient",
                "Logging",
                "NIOCore", "Kubernetes",
                "CLibYAML", "FeatureSettings",
            ], compact
        ),
        library(
            "FleetSync",
            [
                "FileRecovery",
                "Support", "ContentAPI", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
                "PeerExchange",
                "PullThrough", "OCI", "GoModule", "Access", "Fleet", "StatusReport", "Prefetch", "Workloads",
                "Logging", "NIOCore", "SiteInventory", "RegistryCore",
            ], compact),
        library("Vulnerabilities", ["Support", "Deflate", "GoModule"], compact),
        library(
            "VulnerabilityMirror",
            [
                "Support", "Bandwidth", "HTTPFront", "Upstream", "ChunkStore", "PullThrough", "GoModule",
                "StatusReport", "Prefetch", "Vulnerabilities", "Logging", "NIOCore", "NIOPosix",
                "FeatureSettings",
            ], compact),
        library(
            "ContentPolicy",
            [
                "Support", "ContentAPI", "Certificates", "PullThrough", "OCI", "GoModule", "Access",
                "StatusReport",
                "RegistryCore",
                "Prefetch", "Sigstore", "VulnerabilityMirror", "Logging", "NIOPosix", "FeatureSettings",
            ], compact),
        library("HostedLog", ["Support", "OrderedCollections"], optimized),
        library(
            "BucketStore",
            ["Support", "Upstream", "ChunkStore", "PullThrough", "HostedLog", "ObjectStorage", "Logging"],
            compact),
        library("Retention", ["Support", "OCI", "Routing", "HostedLog"]),
        library(
            "Webhooks",
            [
                "Support", "Upstream", "StatusReport", "HostedLog", "DequeModule", "Logging",
                "FeatureSettings",
            ],
            compact),
        library(
            "Replication",
            [
                "Support", "Bandwidth", "Upstream", "ChunkStore", "PeerExchange", "PullThrough", "OCI",
                "GoModule",
                "Routing", "GoProxyCore", "RegistryCore", "HostedLog", "ObjectStorage", "BucketStore",
                "Logging",
            ]),
        library(
            "Hosting",
            [
                "Support", "Bandwidth", "Deflate", "HTTPFront", "Upstream", "ChunkStore", "PeerExchange",
                "PullThrough", "OCI", "GoModule", "Access", "Routing", "StatusReport", "GoProxyCore", "GoGit",
                "OCIClient", "RegistryCore", "DeltaTransfer", "HostedLog", "Retention", "Replication",
                "BucketStore", "DequeModule",
                "Logging", "NIOCore",
            ]),
        library(
            "ProxyFront",
            [
                "Support", "Bandwidth", "NIOCore", "ContentAPI", "HTTPFront", "Upstream", "ChunkStore",
                "PeerExchange", "PullThrough",
                "OCI",
                "GoModule", "Access", "Routing", "StatusReport", "GoProxyCore", "GoGit", "OCIClient",
                "RegistryCore", "DeltaTransfer", "HostedLog", "Replication", "Hosting", "Logging",
                "FeatureSettings",
            ]),
        library(
            "StatusUI",
            ["Support", "HTTPFront", "Upstream", "ChunkStore", "Access", "Fleet", "StatusReport"],
            compact),
        library(
            "Bundles",
            [
                "Support", "HTTPFront", "Gossip", "ChunkStore", "PullThrough", "OCI", "GoModule", "Routing",
                "GoProxyCore", "RegistryCore", "HostedLog", "Replication", "DeltaTransfer", "Logging",
                "NIOCore",
            ], compact),
        library(
            "Backup",
            [
                "Support", "Upstream", "ObjectStorage", "BucketStore", "HTTPFront", "ChunkStore",
                "PullThrough", "OCI", "GoModule", "GoProxyCore",
                "RegistryCore", "HostedLog", "Replication", "NIOCore",
            ], compact),
        library(
            "NodeConfig",
            [
                "FileRecovery",
                "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "OCI", "GoModule", "Access",
                "Routing", "NIOCore", "NIOPosix", "CTOMLParser", "Fleet", "Certificates", "Sigstore",
                "ObjectStorage", "FeatureSettings", "SiteInventory", "InputLimits",
            ], compact),
        library(
            "Selectors",
            [
                "Support", "ChunkStore", "OCI", "GoModule", "Routing", "StatusReport", "Workloads",
            ],
            compact),
        library(
            "NodeEnvironment",
            [
                "FileRecovery",
                "Support", "Bandwidth", "Certificates", "HTTPFront", "Upstream", "ObjectStorage", "Gossip",
                "ChunkStore", "AutoTLS", "OCI", "GoModule", "Access", "Identity", "Routing", "GoProxyCore",
                "GoGit", "OCIClient", "DeltaTransfer", "Sigstore", "BucketStore", "Webhooks", "Replication",
                "ProxyFront", "NodeConfig", "Selectors", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
            ], compact),
        library("ContainerdConfig", ["Support", "Upstream", "NodeConfig"], compact),
        library("NodeLogging", ["Support", "PullThrough", "NodeConfig", "NodeEnvironment", "Logging"]),
        library(
            "NodeCluster",
            [
                "SiteInventory", "Kubernetes", "FeatureSettings", "FileRecovery",
                "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange",
                "PullThrough", "OCI", "Access", "Routing", "StatusReport", "FleetSync", "BucketStore",
                "ProxyFront", "StatusUI", "NodeConfig", "NodeEnvironment", "NodeLogging",
                "Logging", "NIOCore", "NIOPosix",
            ], compact),
        library(
            "SiteClient",
            [
                "Support", "Certificates", "Upstream", "Gossip", "Access", "AutoTLS", "SiteInventory",
                "NodeConfig",
                "NodeEnvironment", "NodeCluster", "AsyncHTTPClient", "Logging", "NIOCore", "NIOPosix",
                "NIOSSL",
            ], compact),
        library(
            "NodeHealth",
            [
                "SiteClient", "SiteInventory",
                "Support", "Certificates", "HTTPFront", "Upstream", "ObjectStorage", "Gossip", "PeerExchange",
                "OCI", "GoModule", "Routing", "StatusReport", "OCIClient", "HostedLog", "BucketStore",
                "Replication", "NodeConfig", "NodeEnvironment", "NodeCluster", "Logging", "NIOCore",
                "NIOPosix",
            ], compact),
        library(
            "ClientConfig",
            [
                "Support", "Certificates", "HTTPFront", "Upstream", "OCI", "GoModule", "Access", "Routing",
                "ProxyFront", "StatusUI", "NodeConfig", "NodeEnvironment", "CClientScripts", "Logging",
                "NIOPosix",
            ], compact),
        library(
            "ContentAdmin",
            [
                "Support", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PullThrough", "OCI", "GoModule",
                "Access", "Routing", "StatusReport", "GoProxyCore", "GoGit", "RegistryCore", "HostedLog",
                "Retention", "Replication", "Hosting", "ProxyFront", "NodeConfig", "Selectors", "NodeLogging",
                "NodeCluster", "NIOCore",
            ], compact),
        library(
            "Warming",
            [
                "Support", "Bandwidth", "Gossip", "OCI", "GoModule", "StatusReport", "ContentAPI", "Prefetch",
                "Workloads", "Selectors", "NodeConfig", "Logging", "FeatureSettings",
            ], compact),
        program(
            "EdgeNode",
            [
                "ContainerdConfig", "ContentAdmin", "SiteInventory", "Enrollment", "Kubernetes",
                "Support", "ContentAPI", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore",
                "NodeEnvironment", "NodeLogging", "NodeCluster", "NodeHealth", "ClientConfig",
                "PeerExchange",
                "PullThrough", "OCI", "Warming", "GoModule", "Access", "Routing", "StatusReport",
                "GoProxyCore", "GoGit",
                "OCIClient", "DeltaTransfer", "HostedLog", "Retention", "Replication", "Hosting",
                "ProxyFront", "StatusUI", "Selectors",
                "Bundles", "NodeConfig", "Webhooks", "Backup", "Fleet", "FleetSync", "Prefetch", "Workloads",
                "RegistryCore", "Certificates", "AutoTLS", "Identity", "Sigstore", "ContentPolicy",
                "VulnerabilityMirror", "ObjectStorage", "BucketStore", "CCryptoSetup", "CHeap", "CVersion",
                "ArgumentParser", "AsyncHTTPClient", "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
                "SiteClient",
            ], compact),

        // Helpers that use `@testable import` are test targets, so that release builds leave them out.
        library("GossipSimulation", ["Support", "Gossip", "ChunkStore", "PeerExchange"], optimized)
            .inTestSupport,
        program("GossipTrace", ["GossipSimulation"]).inTestSupport,
        program(
            "LyingNode",
            ["Support", "Gossip", "ChunkStore", "PeerExchange", "Logging", "NIOCore", "NIOPosix"]
        ).inTestSupport,
        tests("ModuleTestSupport", ["Support", "Gossip", "GoModule", "ServerTesting"]).inTestSupport,
        tests("NodeTestSupport", ["Support"]).inTestSupport,
        tests(
            "ProxyTestSupport",
            [
                "Support", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange", "PullThrough",
                "OCI", "GoModule", "Access", "Routing", "StatusReport", "GoProxyCore", "OCIClient",
                "HostedLog", "Replication", "Hosting", "ProxyFront", "ModuleTestSupport", "ServerTesting",
                "Logging", "NIOCore", "NIOPosix", "FeatureSettings",
            ]
        ).inTestSupport,
        library("ServerTesting", ["Support", "HTTPFront", "NIOCore", "NIOPosix"]).inTestSupport,
        program("StoreCrasher", ["Support", "ChunkStore", "Logging"]).inTestSupport,
        tests("StoreTestSupport", ["Support", "ChunkStore", "Logging"], optimized).inTestSupport,

        tests("SupportTests", ["Support", "ServerTesting"]),
        tests("FileRecoveryTests", ["FileRecovery", "Support", "NodeTestSupport", "Logging"]),
        tests("BandwidthTests", ["Support", "Bandwidth"]),
        tests("DeflateTests", ["Support", "Deflate", "StoreTestSupport"], optimized),
        tests(
            "LayerDeltaTests", ["Support", "Deflate", "ZstdRebuild", "LayerDelta", "StoreTestSupport"],
            optimized),
        tests(
            "HTTPFrontTests",
            [
                "Support", "HTTPFront", "ServerTesting", "StoreTestSupport", "NIOCore", "NIOEmbedded",
                "NIOPosix",
            ]),
        tests(
            "UpstreamTests",
            [
                "Support", "Bandwidth", "HTTPFront", "Upstream", "ServerTesting", "AsyncHTTPClient",
                "Logging", "NIOCore", "NIOPosix", "NIOSSL",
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
                "Support", "Bandwidth", "Gossip", "ChunkStore", "PeerExchange", "ServerTesting", "Logging",
                "NIOCore", "NIOPosix",
            ]),
        tests(
            "PullThroughTests",
            [
                "Support", "Bandwidth", "Upstream", "Gossip", "ChunkStore", "PeerExchange", "PullThrough",
                "ServerTesting", "Logging", "NIOCore",
            ]),
        tests("OCITests", ["Support", "OCI"]),
        tests("GoModuleTests", ["Support", "GoModule", "ModuleTestSupport", "ServerTesting"]),
        tests(
            "AccessTests",
            [
                "Support", "HTTPFront", "Upstream", "OCI", "GoModule", "Access", "ProxyTestSupport",
                "ServerTesting", "Logging", "NIOCore", "NIOPosix",
            ]),
        tests("RetentionTests", ["Support", "OCI", "Routing", "HostedLog", "Retention"]),
        tests("RoutingTests", ["Upstream", "OCI", "Routing"]),
        tests("StatusReportTests", ["Support", "Gossip", "StatusReport"]),
        tests(
            "GoProxyCoreTests",
            [
                "Support", "Upstream", "ChunkStore", "GoModule", "GoProxyCore", "ModuleTestSupport",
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
            ["Support", "ChunkStore", "OCI", "RegistryCore", "ProxyTestSupport", "Logging"]),
        tests(
            "DeltaTransferTests",
            ["Support", "HTTPFront", "PullThrough", "OCI", "GoModule", "DeltaTransfer", "ServerTesting"]),
        tests("IdentityTests", ["Identity", "Gossip", "Access", "FeatureSettings"]),
        tests("SigstoreTests", ["Sigstore", "Support", "Certificates", "NodeTestSupport"]),
        tests("FleetSyncTests", ["FleetSync", "Gossip", "Fleet", "NodeTestSupport", "Logging"]),
        tests("BackupTests", ["Backup", "Support", "NodeTestSupport"]),
        tests("ObjectStorageTests", ["ObjectStorage", "Support", "Upstream"]),
        tests("BucketStoreTests", ["BucketStore"]),
        tests("CertificatesTests", ["Certificates"]),
        tests("AutoTLSTests", ["AutoTLS", "Certificates", "Gossip"]),
        tests("VulnerabilitiesTests", ["Vulnerabilities", "GoModule", "NodeTestSupport"]),
        tests(
            "VulnerabilityMirrorTests",
            ["VulnerabilityMirror", "Vulnerabilities", "NodeTestSupport", "NIOCore"]),
        tests("WebhooksTests", ["Webhooks", "NodeTestSupport"]),
        tests("ContentPolicyTests", ["ContentPolicy", "Support", "NodeTestSupport", "Logging"]),
        tests("FleetTests", ["Support", "Gossip", "Fleet", "SiteInventory"]),
        tests(
            "InputLimitsTests",
            [
                "Support", "InputLimits", "Fleet", "SiteInventory", "Enrollment", "NodeConfig",
                "NodeTestSupport",
            ]),
        tests("WorkloadsTests", ["Support", "Workloads"]),
        tests("HostedLogTests", ["Support", "HostedLog", "ServerTesting"], optimized),
        tests(
            "HostingTests",
            [
                "Support", "Upstream", "ChunkStore", "PeerExchange", "PullThrough", "OCI", "GoModule",
                "Access", "Routing", "StatusReport", "GoProxyCore", "OCIClient", "RegistryCore", "HostedLog",
                "Replication", "Hosting",
                "ProxyFront", "ModuleTestSupport", "ProxyTestSupport", "ServerTesting", "Logging", "NIOPosix",
            ]),
        tests(
            "ProxyFrontTests",
            [
                "Support", "Deflate", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange",
                "PullThrough", "OCI", "GoModule", "Access", "Routing", "GoProxyCore", "ProxyFront",
                "ModuleTestSupport", "ProxyTestSupport", "ServerTesting", "Logging", "NIOCore", "NIOPosix",
                "FeatureSettings",
            ]),
        tests(
            "StatusUITests",
            [
                "HTTPFront", "OCI", "Access", "Fleet", "StatusReport", "GoGit", "OCIClient", "StatusUI",
                "ProxyTestSupport", "ServerTesting",
            ]),
        tests("BundlesTests", ["Support", "ChunkStore", "Bundles", "NodeTestSupport"]),
        tests(
            "NodeConfigTests",
            ["Support", "HTTPFront", "Upstream", "Routing", "NodeConfig", "NodeTestSupport"]),
        tests(
            "NodeEnvironmentTests",
            ["NodeConfig", "NodeEnvironment", "NodeTestSupport", "OCI", "Support", "Upstream"]),
        tests("NodeLoggingTests", ["Logging", "NodeLogging", "NodeTestSupport", "PullThrough"]),
        tests(
            "ClientConfigTests",
            [
                "Access", "ClientConfig", "HTTPFront", "Logging", "NodeConfig", "NodeEnvironment",
                "NodeTestSupport", "Support",
            ]),
        tests(
            "EdgeNodeTests",
            [
                "Support", "Bandwidth", "HTTPFront", "Upstream", "Gossip", "ChunkStore", "PeerExchange",
                "NodeEnvironment", "NodeLogging", "NodeCluster", "NodeHealth", "ClientConfig",
                "PullThrough", "OCI", "ContentAPI", "Warming", "GoModule", "Access", "Routing",
                "StatusReport", "HostedLog",
                "Retention", "Replication", "Hosting", "StatusUI", "Selectors",
                "Bundles", "NodeConfig", "Prefetch", "EdgeNode", "NodeTestSupport", "ServerTesting",
                "ArgumentParser", "Workloads",
                "Logging", "NIOCore",
            ]),
        tests("ClientTests", ["Support", "NodeTestSupport", "ServerTesting"]),
        tests("ClusterTests", ["LyingNode"]),
    ],
    // The standard of the precompiled header in scripts/swift-build.sh.
    cxxLanguageStandard: .cxx17
)
