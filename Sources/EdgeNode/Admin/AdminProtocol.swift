import Bundles
import FleetModel
import FleetSite
import FoundationEssentials
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import Replication
import Retention
import Support

/// The protocol between commands and a running node. A request is a POST with a JSON body. The response is
/// one JSON line, preceded by progress lines for long operations.
enum AdminProtocol {
    static let prefix = "/api/v1/admin/"
    static let contentType = "application/jsonl"

    /// The maximum request size in bytes. An export may list every module of a large go.sum.
    static let requestLimit: Int64 = 16 << 20

    struct PatternRequest: Codable, Sendable {
        var pattern: String
    }

    struct PinOwnerRequest: Codable, Sendable {
        var patterns: Set<String>
        var owner: HoldOwner
    }

    /// The response to `pins` and `holds`, which read one field each.
    struct PinList: Encodable {
        var pins: [String]
        var holds: [Hold]?
    }

    struct HoldingsRequest: Codable, Sendable {
        /// Digests, reference names, or globs over reference names.
        var contents: [String]
    }

    /// Submits a member's root-signed certificate. Without a certificate, it requests the currently known
    /// one.
    struct CertificateRequest: Codable, Sendable {
        var node: String
        var certificate: Data?
    }

    struct DoctorRequest: Codable, Sendable { var offline: Bool }

    struct DoctorReply: Codable, Sendable {
        var findings: [Finding]
        /// The origins of the node's outbound proxies.
        var proxies: [String]
    }

    struct NoArguments: Codable, Sendable {}
    struct RotateRequest: Codable, Sendable { var force: Bool? }
    struct CollectRequest: Codable, Sendable { var purge: Bool? }

    /// A response that is generated while it is sent.
    typealias File = (byteCount: Int64?, body: any BodyProducer)

    static let peers = AdminCall<NoArguments, ClusterSummary>("peers", field: "cluster")
    static let probePeers = AdminCall<NoArguments, [ConnectivityReport]>("trials", field: "trials")
    static let applyRevocations = AdminCall<NoArguments, Bool>("revocations", field: "changed")
    static let rotateKeys = AdminCall<RotateRequest, [String]>("rotate", field: "notes")
    static let getCertificate = AdminCall<CertificateRequest, Data>("certificate", field: "certificate")
    static let applyCertificate = AdminCall<CertificateRequest, Bool>("certificate", field: "changed")
    static let doctor = AdminCall<DoctorRequest, DoctorReply>("doctor", field: "doctor")
    static let reload = AdminCall<NoArguments, ReloadReport>("reload", field: "reloaded")
    static let runner = AdminCall<RunnerService.Request, RunnerService.Reply>("runner", field: "runner")
    static let pins = AdminCall<NoArguments, [String]>("pins", field: "pins")
    static let holds = AdminCall<NoArguments, [Hold]>("pins", field: "holds")
    static let attribute = AdminCall<PinOwnerRequest, Bool>("pin-owner", field: "changed")
    static let pin = AdminCall<PatternRequest, Bool>("pin", field: "changed")
    static let unpin = AdminCall<PatternRequest, Bool>("unpin", field: "changed")
    static let missing = AdminCall<HoldingsRequest, [String]>("lacking", field: "lacking")
    static let checkIndex = AdminCall<NoArguments, [String]>("index", field: "damage")
    static let verify = AdminCall<NoArguments, VerifySummary>("verify", field: "verified")
    static let collect = AdminCall<CollectRequest, CollectSummary>("gc", field: "collected")
    static let undelete = AdminCall<UndeleteRequest, UndeleteReport>("undelete", field: "undeleted")
    static let retention = AdminCall<RetentionRequest, RetentionReport>("retention", field: "retention")
    static let importing = AdminCall<ImportRequest, ImportSummary>("import", field: "imported")
    static let planExport = AdminCall<ExportRequest, ExportSummary>("export-plan", field: "exportPlan")
    static let export = AdminCall<ExportRequest, File>("export")
    static let inventory = AdminCall<NoArguments, File>("inventory")

    static func isPattern(_ text: String) -> Bool {
        (1...1024).contains(text.utf8.count) && text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f }
    }

    static func encode(_ line: some Encodable) throws -> [UInt8] {
        Array(try JSONEncoder().encode(line)) + [UInt8(ascii: "\n")]
    }
}
