import Certificates
import Support

import struct FoundationEssentials.Data

/// A signature with its evidence, in either of cosign's formats. Nothing has been verified but what it is about.
package struct Signature {
    private struct Bundle: Decodable {
        struct Timestamp: Decodable { var signedTimestamp: String }
        struct Timestamps: Decodable { var rfc3161Timestamps: [Timestamp]? }
        struct Material: Decodable {
            var certificate: RawBytes?, x509CertificateChain: CertificateChain?
            var tlogEntries: [LogEntry]?, timestampVerificationData: Timestamps?
        }
        struct Hash: Decodable { var algorithm: String, digest: Data }
        struct Message: Decodable { var messageDigest: Hash?, signature: Data }
        struct Envelope: Decodable {
            struct Entry: Decodable { var sig: Data }
            var payload: Data, payloadType: String, signatures: [Entry]
        }

        var mediaType: String, verificationMaterial: Material
        var messageSignature: Message?, dsseEnvelope: Envelope?
    }

    private struct Statement: Decodable {
        struct Subject: Decodable { var digest: [String: String] }
        var subject: [Subject], predicateType: String?
    }

    package static let bundleType = "application/vnd.dev.sigstore.bundle.v0.3+json"
    package static let simpleSigningType = "application/vnd.dev.cosign.simplesigning.v1+json"
    private static let imagePredicate = "https://sigstore.dev/cosign/sign/v1"
    /// The most log entries and timestamps that are examined.
    private static let evidenceLimit = 8

    private(set) var bytes: [UInt8] = []
    private(set) var message: [UInt8] = []
    /// The payload of a DSSE envelope.
    private(set) var payload: [UInt8]?
    private(set) var certificate: Certificate?
    private(set) var entries: [LogEntry] = []
    private(set) var timestamps: [[UInt8]] = []
    /// Whether a log's promise is not enough.
    private(set) var needsProof = false

    /// Reads cosign 3's signature of an image. Attestations have the same form, but are not signatures.
    package init(bundle: [UInt8], ofImage digest: Digest) throws { try self.init(bundle, digest, file: nil) }

    package init(bundle: [UInt8], ofFile file: [UInt8]) throws {
        try self.init(bundle, Digest(of: file), file: file)
    }

    private init(_ text: [UInt8], _ digest: Digest, file: [UInt8]?) throws {
        let bundle: Bundle = try decode(text, as: "bundle")
        let (material, older) = (
            bundle.verificationMaterial, "application/vnd.dev.sigstore.bundle+json;version=0."
        )
        guard [Self.bundleType, older + "1", older + "2", older + "3"].contains(bundle.mediaType) else {
            throw SignatureError("the bundle has an unknown version")
        }
        needsProof = bundle.mediaType != older + "1"
        let chain = try
            (material.certificate.map { [$0] } ?? material.x509CertificateChain?.certificates ?? []).prefix(
                Self.evidenceLimit
            )
            .map { try Certificate(der: Array($0.rawBytes)) }
        guard !chain.contains(where: \.isSelfSigned) else {
            throw SignatureError("the bundle brings its own root certificate")
        }
        (certificate, entries) = (chain.first, Array((material.tlogEntries ?? []).prefix(Self.evidenceLimit)))
        timestamps = (material.timestampVerificationData?.rfc3161Timestamps ?? []).prefix(Self.evidenceLimit)
            .map { Base64.decode($0.signedTimestamp.filter { !$0.isNewline }) ?? [] }
        if let file, let signed = bundle.messageSignature {
            guard
                signed.messageDigest.map({
                    $0.algorithm != "SHA2_256" || $0.digest.elementsEqual(digest.bytes)
                }) ?? true
            else {
                throw SignatureError("it is the signature of another file")
            }
            (bytes, message) = (Array(signed.signature), file)
            return
        }
        guard let envelope = bundle.dsseEnvelope, envelope.signatures.count == 1,
            envelope.payloadType == "application/vnd.in-toto+json"
        else {
            throw SignatureError("the bundle has no signed in-toto statement")
        }
        let statement: Statement = try decode(envelope.payload, as: "statement")
        guard statement.subject.contains(where: { $0.digest[digest.algorithm.rawValue] == digest.hex }) else {
            throw SignatureError("it is the signature of another digest")
        }
        guard file != nil || statement.predicateType == Self.imagePredicate else {
            throw SignatureError("it is an attestation, not a signature")
        }
        (bytes, payload) = (Array(envelope.signatures[0].sig), Array(envelope.payload))
        message =
            Array(
                "DSSEv1 \(envelope.payloadType.utf8.count) \(envelope.payloadType) \(envelope.payload.count) "
                    .utf8) + envelope.payload
    }

    /// Reads cosign 2's signature of an image from a layer and its annotations.
    package init(simpleSigning layer: [UInt8], ofImage digest: Digest, annotation: (String) -> String?) throws
    {
        struct Payload: Decodable {
            struct Critical: Decodable { var image: [String: String], type: String }
            var critical: Critical
        }
        let critical = (try decode(layer, as: "signed payload") as Payload).critical
        guard critical.type == "cosign container image signature",
            critical.image["docker-manifest-digest"] == "\(digest)"
        else {
            throw SignatureError("it is the signature of another digest")
        }
        (bytes, message) = (
            annotation("dev.cosignproject.cosign/signature").flatMap { Base64.decode($0) } ?? [], layer
        )
        certificate = Certificate.all(pem: annotation("dev.sigstore.cosign/certificate") ?? "").first
        if let text = annotation("dev.sigstore.cosign/bundle") { entries = [try LogEntry(annotation: text)] }
        if let text = annotation("dev.sigstore.cosign/rfc3161timestamp") {
            timestamps =
                (try decode(text.utf8, as: "timestamp") as [String: Data])["SignedRFC3161Timestamp"].map {
                    [Array($0)]
                } ?? []
        }
    }

    func isMade(with key: PublicKey) -> Bool { key.hasSigned(message, bytes) }
}

extension PublicKey {
    /// Uses SHA-256, as cosign does by default for any key, or else the hash that suits the curve.
    func hasSigned(_ message: [UInt8], _ signature: [UInt8]) -> Bool {
        verifies(signature, of: message)
            || kind == .ecdsa(bits: 384) && verifies(signature, of: message, hash: .sha384)
            || kind == .ecdsa(bits: 521) && verifies(signature, of: message, hash: .sha512)
    }
}
