import FoundationEssentials
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import OperatorAPI
import ProxyFront
import StatusModel
import Support

/// The protocol between commands and a running node. A request is a POST with a JSON body. The response is
/// one JSON line, preceded by progress lines for long operations.
package enum AdminProtocol {
    package static let prefix = "/api/v1/admin/"

    /// The maximum request size in bytes. An export may list every module of a large go.sum.
    static let requestLimit: Int64 = 16 << 20

    package struct PatternRequest: Codable, Sendable {
        package var pattern: String

        package init(pattern: String) {
            self.pattern = pattern
        }
    }

    struct PinOwnerRequest: Codable, Sendable {
        var patterns: Set<String>
        var owner: HoldOwner
    }

    package struct PinList: Codable, Sendable {
        package var pins: [String]
        /// Nil from release 0.4.0 and earlier.
        package var holds: [Hold]?
    }

    package struct PinChange: Codable, Sendable { var changed: Bool }

    package struct PeerList: Codable, Sendable {
        /// Nil if the node is not in a cluster.
        package var cluster: ClusterSummary?
    }

    package struct HoldingsRequest: Codable, Sendable {
        /// Digests, reference names, or globs over reference names.
        package var contents: [String]
    }

    /// Submits a member's root-signed certificate. Without a certificate, it requests the currently known
    /// one.
    package struct CertificateRequest: Codable, Sendable {
        package var node: String
        package var certificate: Data?
    }

    package struct CertificateReply: Codable, Sendable {
        /// The known certificate, if it was requested. It is empty if the node knows none.
        package var certificate: Data?
        /// Whether a submitted certificate is newer than the known one.
        package var changed: Bool?
    }

    package struct DoctorRequest: Codable, Sendable {
        var offline: Bool

        package init(offline: Bool) {
            self.offline = offline
        }
    }

    package struct DoctorReply: Codable, Sendable {
        package var findings: [Finding]
        /// The origins of the node's outbound proxies.
        package var proxies: [String]
    }

    package struct NoArguments: Codable, Sendable {
        package init() {}
    }
    package struct RotateRequest: Codable, Sendable {
        var force: Bool?

        package init(force: Bool? = nil) {
            self.force = force
        }
    }
    package struct CollectRequest: Codable, Sendable { var purge: Bool? }

    /// A response that is generated while it is sent.
    package typealias File = (byteCount: Int64?, body: any BodyProducer)

    package static func encode(_ line: some Encodable) throws -> [UInt8] {
        try JSONStyle.plain.withNewline.encode(line)
    }
}

/// The calls for the node and its cluster.
extension AdminProtocol {
    package static let reload = OperatorRoute<NoArguments, ReloadReport>(
        admin: "reload", request: .arguments, response: .field("reloaded"),
        audit: .record(.admin) { _, report, user in
            AuditNote("configuration", "reload", by: user, details: report.lines)
        })

    /// The output is nil while the node starts.
    package static let doctor = OperatorRoute<DoctorRequest, DoctorReply?>(
        admin: "doctor", request: .arguments, response: .optionalField("doctor"), audit: .changesNothing)

    /// Probes the upstreams, for the check of the machine's clients.
    package static let upstreams = OperatorRoute<BypassMonitor.Query, BypassMonitor.Reply>(
        admin: "upstreams", request: .arguments, response: .line, audit: .changesNothing)

    package static let peers = OperatorRoute<NoArguments, PeerList>(
        admin: "peers", request: .arguments, response: .line, audit: .changesNothing)

    /// Probes connectivity to and from each peer.
    package static let probePeers = OperatorRoute<NoArguments, [ConnectivityReport]>(
        admin: "trials", request: .arguments, response: .field("trials"), audit: .changesNothing)

    /// Applies the revocation list in the data directory. The output is false if the node is not in a cluster.
    package static let applyRevocations = OperatorRoute<NoArguments, Bool>(
        admin: "revocations", request: .arguments, response: .field("changed"),
        audit: .record(.admin) { _, isApplied, user in
            isApplied ? AuditNote("cluster", "revoke", by: user) : nil
        })

    /// The output has the lines to show, and is empty if the node is not in a cluster.
    package static let rotateKeys = OperatorRoute<RotateRequest, [String]>(
        admin: "rotate", request: .arguments, response: .field("notes"),
        audit: .record(.admin) { _, notes, user in
            notes.isEmpty ? nil : AuditNote("cluster", "rotate", by: user)
        })

    package static let certificate = OperatorRoute<CertificateRequest, CertificateReply>(
        admin: "certificate", request: .arguments, response: .line,
        audit: .record(.admin) { request, reply, user in
            reply.changed == true ? AuditNote(request.node, "certificate", by: user) : nil
        })
}

/// The calls for the store.
extension AdminProtocol {
    package static let pins = OperatorRoute<NoArguments, PinList>(
        admin: "pins", request: .arguments, response: .line, audit: .changesNothing)

    package static let pin = OperatorRoute<PatternRequest, PinChange>(
        admin: "pin", request: .arguments.validated(by: checkPattern), response: .line,
        audit: .record(.pin, pinNote))

    package static let unpin = OperatorRoute<PatternRequest, PinChange>(
        admin: "unpin", request: .arguments.validated(by: checkPattern), response: .line,
        audit: .record(.unpin, pinNote))

    static let attribute = OperatorRoute<PinOwnerRequest, Bool>(
        admin: "pin-owner", request: .arguments, response: .field("changed"),
        audit: .record(.admin) { request, _, user in
            let detail = "\(pluralize(request.patterns.count, "pin")) of \(request.owner)"
            return request.patterns.isEmpty
                ? nil : AuditNote("pins", "set owner", by: user, details: [detail])
        })

    package static let missing = OperatorRoute<HoldingsRequest, [String]>(
        admin: "lacking", request: .arguments, response: .field("lacking"), audit: .changesNothing)

    static let checkIndex = OperatorRoute<NoArguments, [String]>(
        admin: "index", request: .arguments, response: .field("damage"),
        audit: .record(.admin) { _, damage, user in
            damage.isEmpty ? nil : AuditNote("store", "index repair", by: user)
        })

    package static let verify = OperatorRoute<NoArguments, VerifySummary>(
        admin: "verify", request: .arguments, response: .progressAndField("verified"),
        audit: .record(.admin) { _, summary, user in
            AuditNote("store", "verify", by: user, details: ["\(summary.damaged.count) corrupt"])
        })

    package static let collect = OperatorRoute<CollectRequest, CollectSummary>(
        admin: "gc", request: .arguments, response: .progressAndField("collected"),
        audit: .record(.admin) { request, summary, user in
            AuditNote(
                "store", request.purge == true ? "gc --purge" : "gc", by: user,
                details: ["freed \(summary.freedBytes) bytes"])
        })

    /// - Throws: `CommandFailure.usage` for an invalid pattern.
    static func checkPattern(_ request: PatternRequest) throws {
        let bytes = request.pattern.utf8
        let hasControlCharacters = bytes.contains { $0 < 0x20 || $0 == 0x7f }
        guard (1...1024).contains(bytes.count), !hasControlCharacters else {
            throw CommandFailure(.usage, "the pattern must have 1 to 1024 bytes and no control characters")
        }
    }

    static func pinNote(_ request: PatternRequest, _ reply: PinChange, user: String) -> AuditNote? {
        reply.changed ? AuditNote(request.pattern) : nil
    }
}
