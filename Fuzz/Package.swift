// swift-tools-version: 6.2
import PackageDescription

// The fuzzers link to the sources of the parsers, so that only NIOCore and no TLS code is built with the
// sanitizers. scripts/fuzz.sh builds and runs them.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    // Of several such options the compiler heeds the last, so that of the package manager's two, one of which
    // counts coverage, only the address sanitizer would be left.
    .unsafeFlags(["-sanitize=fuzzer,address"]),
]

let package = Package(
    name: "fuzz",
    dependencies: [
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        // The indirect dependencies.
        .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-system", exact: "1.8.1"),
    ],
    targets: [
        .systemLibrary(name: "CSHA", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CCipher", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CSodium", pkgConfig: "libsodium", providers: [.apt(["libsodium-dev"])]),
        .systemLibrary(name: "CDeflate", pkgConfig: "libisal", providers: [.apt(["libisal-dev"])]),
        .target(
            name: "Support",
            dependencies: [
                "CSHA", "CSodium", .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: settings
        ),
        .target(name: "Deflate", dependencies: ["Support", "CDeflate"], swiftSettings: settings),
        .target(
            name: "GoModule", dependencies: ["Support", "Deflate", "CSodium", "CDeflate"],
            swiftSettings: settings),
        // What other nodes send: gossip and the exchange between peers without their sockets.
        .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(name: "CLinux"),
        .target(
            name: "ChunkStore",
            dependencies: [
                "Support", "Deflate", "CLZ4", "CSQLite", "CLinux", "CDeflate",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "DequeModule", package: "swift-collections"),
            ],
            exclude: ["store-format.md"],
            swiftSettings: settings
        ),
        .target(
            name: "Gossip",
            dependencies: ["Support", "CSodium", .product(name: "Logging", package: "swift-log")],
            exclude: ["Service", "wire-formats.md"],
            swiftSettings: settings
        ),
        .target(name: "FetchPlanning", dependencies: ["Gossip"], swiftSettings: settings),
        .target(
            name: "PeerExchange",
            dependencies: [
                "Support", "Deflate", "ChunkStore", "Gossip", "FetchPlanning", "Bandwidth", "CCipher",
                "CSodium",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            sources: [
                "PeerExchange.swift", "Content", "Calls", "Handshake", "Statements",
                "Session/DelayProbe.swift",
                "Session/FrameCodec.swift",
                "Session/FrameInbox.swift",
                "Session/HandshakeDriver.swift",
                "Session/SessionMessage.swift",
            ],
            swiftSettings: settings
        ),
        .target(
            name: "WireChecks",
            dependencies: [
                "Support", "Deflate", "Gossip", "FetchPlanning", "PeerExchange",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .target(name: "FuzzChecks", dependencies: ["GoModule"], swiftSettings: settings),
        // From a client's bytes to an answer's head.
        .target(
            name: "HTTPFront",
            dependencies: ["Support", .product(name: "NIOCore", package: "swift-nio")],
            sources: [
                "BodyParser", "ByteClass", "ByteSearch", "ClientCertificate", "Conditions", "ConnectParser",
                "ConnectionCounter", "ConnectionSlot", "DeliveryObserver", "Exchange", "FieldSection",
                "HTTPMethod",
                "HTTPServerLimits", "HTTPServerMetrics", "HeadWriter", "HeaderLines", "Headers",
                "KnownFields", "Multipart", "PreparedResponse", "RangeRequest", "Request", "RequestHead",
                "RequestLine", "RequestParser", "RequestUpload", "Responder", "Response", "ResponseReuse",
                "Status",
            ].map { "\($0).swift" },
            swiftSettings: settings + [.unsafeFlags(["-enable-testing"])]
        ),
        .executableTarget(
            name: "FuzzHTTP", dependencies: ["HTTPFront", .product(name: "NIOCore", package: "swift-nio")],
            swiftSettings: settings),
        // Layer deltas, and the layers from which they are computed.
        .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
        .target(name: "ZstdRebuild", dependencies: ["Support", "CZstd"], swiftSettings: settings),
        .target(
            name: "LayerDelta", dependencies: ["Support", "Deflate", "ZstdRebuild", "CZstd"],
            swiftSettings: settings),
        .executableTarget(
            name: "FuzzDelta", dependencies: ["Support", "Deflate", "ZstdRebuild", "LayerDelta"],
            swiftSettings: settings),
        // The reports of sites, and the signed lists of rollouts.
        .target(
            name: "OCI", dependencies: ["Support"], sources: ["Names", "Manifests"], swiftSettings: settings),
        .target(
            name: "Bandwidth", sources: ["OneWayDelay.swift", "WeekHours.swift"], swiftSettings: settings),
        .target(
            name: "Problems", dependencies: ["Support", .product(name: "Logging", package: "swift-log")],
            swiftSettings: settings),
        .target(name: "HostingProblems", dependencies: ["Problems"], swiftSettings: settings),
        .target(
            name: "FleetProblems", dependencies: ["Problems", "HostingProblems"], swiftSettings: settings),
        .target(name: "StatusModel", dependencies: ["Support", "Problems"], swiftSettings: settings),
        .target(
            name: "NodeTrust", dependencies: ["Support", "Certificates", "Gossip"], swiftSettings: settings),
        .target(
            name: "FleetModel",
            dependencies: [
                "StatusModel", "Support", "Problems", "Bandwidth", "Certificates", "Gossip", "NodeTrust",
                "OCI", "FleetProblems",
            ],
            swiftSettings: settings),
        // Only the format of sealed requests.
        .target(
            name: "FleetRelay", dependencies: ["Support", "Gossip", "PeerExchange"], swiftSettings: settings),
        .executableTarget(
            name: "FuzzFleet",
            dependencies: ["FleetModel", "FleetRelay", "Gossip", "NodeTrust", "StatusModel", "Support"],
            swiftSettings: settings),
        // Only the format of packs.
        .target(name: "FleetPack", dependencies: ["Support", "OCI"], swiftSettings: settings),
        .executableTarget(name: "FuzzPack", dependencies: ["FleetPack"], swiftSettings: settings),
        // TOML, and the JSON of requests.
        .target(name: "CTOMLParser"),
        .target(
            name: "NodeConfig", dependencies: ["Support", "CTOMLParser"],
            sources: ["ConfigurationIssue.swift", "TOMLDocument.swift"], swiftSettings: settings),
        .executableTarget(
            name: "FuzzRequest",
            dependencies: ["FleetModel", "Gossip", "NodeConfig", "NodeTrust", "Support"],
            swiftSettings: settings),
        // Tokens and their keys, signatures and trusted roots, and the vulnerability database.
        .target(name: "Certificates", dependencies: ["Support", "CCipher"], swiftSettings: settings),
        .target(
            name: "Identity", dependencies: ["Support", "Certificates", "Gossip"],
            sources: [
                "BrowserSession", "Claims", "JSONValue", "KeySet", "PackedLogin", "SignedDocument",
                "WebToken",
            ].map { "Tokens/\($0).swift" },
            swiftSettings: settings),
        .executableTarget(name: "FuzzToken", dependencies: ["Identity", "Gossip"], swiftSettings: settings),
        .target(
            name: "Sigstore", dependencies: ["Support", "Certificates", "GoModule"], swiftSettings: settings),
        .executableTarget(
            name: "FuzzSignature", dependencies: ["Support", "OCI", "Sigstore"], swiftSettings: settings),
        .target(
            name: "Vulnerabilities", dependencies: ["Support", "Deflate", "GoModule"], sources: ["Database"],
            swiftSettings: settings),
        .executableTarget(
            name: "FuzzVulnDB", dependencies: ["Deflate", "GoModule", "Vulnerabilities"],
            swiftSettings: settings),
        // Key rotations, and the requests to the built-in CA.
        .executableTarget(name: "FuzzRotation", dependencies: ["Gossip"], swiftSettings: settings),
        .target(
            name: "AutoTLS", dependencies: ["Support", "Certificates", "Gossip"],
            sources: ["CertificateRequest.swift"], swiftSettings: settings),
        .executableTarget(
            name: "FuzzCertificate", dependencies: ["AutoTLS", "Certificates", "Gossip"],
            swiftSettings: settings),
        // The hashes of logins that neighbors send.
        .target(name: "Access", dependencies: ["Support"], sources: ["Logins"], swiftSettings: settings),
        .executableTarget(name: "FuzzLogins", dependencies: ["Access"], swiftSettings: settings),
        // The responses of S3 servers, and the segments of a bucket's log.
        .target(
            name: "ObjectStorage", dependencies: ["Support"],
            sources: ["LifecycleRule.swift", "XMLFragment.swift"],
            swiftSettings: settings),
        .executableTarget(
            name: "FuzzBucket", dependencies: ["ObjectStorage", "HostedLog"], swiftSettings: settings),
        // The replication of hosted content: its messages, its log entries, and the state that they change.
        .target(
            name: "HostedLog",
            dependencies: ["Support", .product(name: "OrderedCollections", package: "swift-collections")],
            swiftSettings: settings),
        .executableTarget(
            name: "FuzzHosted", dependencies: ["Support", "HostedLog"], swiftSettings: settings),
    ]
        + ["FuzzZip", "FuzzPath", "FuzzNote", "FuzzTile"].map { name in
            .executableTarget(name: name, dependencies: ["FuzzChecks"], swiftSettings: settings)
        }
        + ["FuzzDatagram", "FuzzRecord", "FuzzInventory", "FuzzExchange"].map { name in
            .executableTarget(name: name, dependencies: ["WireChecks"], swiftSettings: settings)
        },
    cxxLanguageStandard: .cxx17
)
