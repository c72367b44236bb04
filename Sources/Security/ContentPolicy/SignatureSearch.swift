import OCI
import Prefetch
import RegistryCore
import Sigstore
import Support

/// Looks for a trusted signature among the attachments of one manifest.
struct SignatureSearch {
    /// The most requests that may fail because the registry is unavailable.
    private static let outageLimit = 64

    private let digest: Digest
    private let repository: Repository
    private let signers: Signers
    private let source: Prefetcher
    private var tried: Set<Digest> = []
    /// What is left of the limits for the current list.
    private var room = (signatures: 0, bytes: Int64(0))
    private var hasAttestation = false
    private var refusal: String?
    /// Why a signature may have been missed.
    private var gap: String?

    init(for digest: Digest, in repository: Repository, signers: Signers, source: Prefetcher) {
        (self.digest, self.repository, self.signers, self.source) = (digest, repository, signers, source)
    }

    /// Returns nil if the manifest has a trusted signature. Stored signatures are tried before the registry is asked.
    mutating func defect() async -> String? {
        let (store, tags) = (source.store, Array(Tag.companions(of: digest).prefix(1)))
        var tagged: [Digest] = []
        for tag in tags {
            if let stored = try? await store.reference(repository.referenceName(of: tag)) {
                tagged.append(stored.digest)
            }
        }
        let referrers = try? await store.descriptors(
            of: store.references(prefix: repository.subjectPrefix(digest)))
        if await search(tagged, referrers ?? []) { return nil }
        let found = await source.findAttachments(of: digest, in: repository, tags: tags, revalidates: true)
        if await search(found.tagged, found.referrers) { return nil }
        if let failure = found.failure { return "its signatures cannot be fetched: \(failure)" }
        return gap ?? refusal
            ?? (hasAttestation ? "it has only an attestation, not a signature" : "it has none")
    }

    private mutating func search(_ tagged: [Digest], _ referrers: [Descriptor]) async -> Bool {
        room = (ImageGraph.Limits.signatures, ImageGraph.Limits.signatureBytes)
        if referrers.contains(where: \.annotations.declareAttestation) { hasAttestation = true }
        var outages = 0
        for attachment in tagged + referrers.possibleSignatures where !tried.contains(attachment) {
            guard outages < Self.outageLimit, countSignature() else { break }
            tried.insert(attachment)
            do {
                if try await isTrusted(attachment) { return true }
            } catch {
                gap = "its signature cannot be read: \(error)"
                if (error as? ContentFailure)?.kind == .unavailable { outages += 1 }
            }
        }
        return false
    }

    /// Counts one possible signature, and returns whether it is within the limits.
    private mutating func countSignature() -> Bool {
        room.signatures -= 1
        if room.signatures >= 0, room.bytes > 0 { return true }
        gap = "it has too many attachments to examine them all; delete old ones from the registry"
        return false
    }

    private mutating func isTrusted(_ attachment: Digest) async throws -> Bool {
        let manifest = try Manifest(
            parsing: try await read(.manifest(repository, .digest(attachment)), limit: Manifest.limit))
        if manifest.annotations.declareAttestation {
            hasAttestation = true
            return false
        }
        let layers = manifest.layers.filter {
            [Signature.simpleSigningType, Signature.bundleType].contains($0.mediaType)
                && $0.size <= signatureByteLimit
        }
        for (index, layer) in layers.reversed().enumerated() {
            if index > 0, !countSignature() { break }
            let bytes = try await read(.blob(repository, layer.digest), limit: Int64(signatureByteLimit))
            do {
                try signers.verify(
                    layer.mediaType == Signature.bundleType
                        ? Signature(bundle: bytes, ofImage: digest)
                        : Signature(simpleSigning: bytes, ofImage: digest) { layer.annotations[$0] })
                return true
            } catch { refusal = "its signature is refused: \(error)" }
        }
        return false
    }

    private mutating func read(_ id: ContentID, limit: Int64) async throws -> [UInt8] {
        let bytes = try await source.content.ensure(
            id, options: FetchOptions(priority: .client, byteLimit: limit)
        ).bytes
        room.bytes -= Int64(bytes.count)
        return bytes
    }
}
