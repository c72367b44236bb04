import Access
import OCI
import Prefetch
import RegistryCore
import Sigstore
import Support
import Synchronization

/// Allows the manifests that have a trusted signature, what they list, and signatures themselves
/// (docs/policy.md).
final class SignatureCheck: ContentCheck {
    private struct Key: Hashable {
        let repository: Repository
        let digest: Digest
        var isBlob = false
    }

    private enum Finding {
        /// A manifest that is signed or in a trusted index, and whose own entries have been recorded; or one of its blobs.
        case trusted
        /// A manifest in a trusted index, whose own entries have not been recorded yet.
        case listed
        /// It holds until the next import, which may bring the signature.
        case denied(String, imports: Int)
    }

    /// How long a verdict is cached.
    private static let (allowedFor, deniedFor) = (Duration.seconds(3600), Duration.seconds(3))
    private static let (depthLimit, listerLimit) = (4, 1000)
    /// For the large blobs of attachments, which are read whole.
    private static let memory = MemoryBudget(capacity: ImageGraph.Limits.attachmentBytes)

    private let signers: Signers
    private let source: Watched<Prefetcher?>
    private let imports: Watched<Int>
    private let findings = Mutex(ExpiringCache<Key, Finding>(limit: 1 << 16))
    /// Whether a manifest is an attachment.
    private let attachments = Mutex(ExpiringCache<Key, Bool>(limit: 1 << 14))
    private let examinations = SingleFlight<PolicyContent, PolicyVerdict>()

    init(_ signers: Signers, source: Watched<Prefetcher?>, imports: Watched<Int>) {
        (self.signers, self.source, self.imports) = (signers, source, imports)
    }

    func verdict(on content: PolicyContent) -> PolicyDecision {
        let (key, mayBeAttachment): (Key, Bool)
        switch content {
        case .manifest(let repository, let tag, let digest):
            // Otherwise an unsigned index or attachment could take the place of an image.
            (key, mayBeAttachment) = (Key(repository: repository, digest: digest), tag?.isOfDigest ?? true)
        case .blob(let repository, let digest):
            (key, mayBeAttachment) = (Key(repository: repository, digest: digest, isBlob: true), false)
        case .tag, .zip, .version: return .now(.allow)
        }
        switch finding(key) {
        case .trusted?: return .now(.allow)
        case .denied(let reason, _)? where !mayBeAttachment: return .now(.deny(reason: reason))
        default: break
        }
        return .later { [self] in
            let verdict = try? await examinations.run(content) { [self] in
                guard let source = source.value else { return .deny(reason: "the node is starting") }
                return await PolicyContent.$isExempt.withValue(true) {
                    if key.isBlob { return await examine(blob: key, source) }
                    if mayBeAttachment, await isAttachment(key, source) { return .allow }
                    return await examine(manifest: key, depth: 0, source)
                }
            }
            return verdict?.0 ?? .deny(reason: "the request was canceled")
        }
    }

    private func finding(_ key: Key) -> Finding? {
        let found = findings.withLock { $0.value(for: key, now: .now) }
        if case .denied(_, let count)? = found, count != imports.value { return nil }
        return found
    }

    private func record(_ finding: Finding, for key: Key) {
        let now = ContinuousClock.now
        findings.withLock { findings in
            switch (findings.value(for: key, now: now), finding) {
            case (.trusted?, .listed), (.trusted?, .denied), (.listed?, .denied): break
            case (_, .denied): findings.set(finding, for: key, until: now + Self.deniedFor)
            default: findings.set(finding, for: key, until: now + Self.allowedFor)
            }
        }
    }

    private func allowBlobs(of manifest: Manifest, in repository: Repository) {
        for blob in manifest.blobs {
            record(.trusted, for: Key(repository: repository, digest: blob.digest, isBlob: true))
        }
    }

    private func deny(_ key: Key, _ reason: String) -> PolicyVerdict {
        record(.denied(reason, imports: imports.value), for: key)
        return .deny(reason: reason)
    }

    private func read(_ id: ContentID, limit: Int64, _ source: Prefetcher) async throws -> [UInt8] {
        try await source.content.ensure(id, options: FetchOptions(priority: .client, byteLimit: limit)).bytes
    }

    private func manifest(_ digest: Digest, of repository: Repository, _ source: Prefetcher) async throws
        -> Manifest
    {
        try Manifest(
            parsing: try await read(.manifest(repository, .digest(digest)), limit: Manifest.limit, source))
    }

    private func examine(blob key: Key, _ source: Prefetcher) async -> PolicyVerdict {
        guard await isListed(key, depth: 0, source) else {
            return deny(key, "no image with a trusted signature in \(key.repository) lists \(key.digest)")
        }
        record(.trusted, for: key)
        return .allow
    }

    private func examine(manifest key: Key, depth: Int, _ source: Prefetcher) async -> PolicyVerdict {
        let prefix = "\(key.repository)@\(key.digest) needs a trusted signature, but "
        switch finding(key) {
        case .trusted?: return .allow
        case .denied(let reason, _)?: return .deny(reason: reason)
        case .listed?: break
        case nil:
            var search = SignatureSearch(
                for: key.digest, in: key.repository, signers: signers, source: source)
            if await !isListed(key, depth: depth, source), let defect = await search.defect() {
                return deny(key, prefix + defect)
            }
        }
        do {
            let manifest = try await manifest(key.digest, of: key.repository, source)
            for entry in manifest.manifests {
                record(.listed, for: Key(repository: key.repository, digest: entry.digest))
            }
            allowBlobs(of: manifest, in: key.repository)
        } catch { return deny(key, prefix + "it cannot be checked: \(error)") }
        record(.trusted, for: key)
        return .allow
    }

    /// Returns whether an allowed manifest lists the digest. A client that has the manifest asks only for the rest.
    private func isListed(_ key: Key, depth: Int, _ source: Prefetcher) async -> Bool {
        func isCovered(by digest: Digest) async -> Bool {
            guard let manifest = try? await source.store.parsedManifest(digest),
                (key.isBlob ? manifest.blobs : manifest.manifests).contains(where: { $0.digest == key.digest }
                )
            else { return false }
            let lister = Key(repository: key.repository, digest: digest)
            // An attachment covers only its blobs.
            if key.isBlob, await isAttachment(lister, source) { return true }
            return await examine(manifest: lister, depth: depth + 1, source) == .allow
        }
        guard depth < Self.depthLimit else { return false }
        let last = try? await source.store.reference(key.repository.partName(of: key.digest))
        if let last, await isCovered(by: last.digest) { return true }
        // The store records only the last manifest that lists a digest, and none for hosted content.
        guard last != nil || source.directory.upstream(key.repository.registry)?.hosted != nil else {
            return false
        }
        let links =
            (try? await source.store.references(prefix: "\(Repository.prefix)\(key.repository)@")) ?? []
        let listers = links.filter {
            $0.isOfManifest && $0.digest != last?.digest
                && key.isBlob != [MediaType.index, MediaType.dockerList].contains($0.contentType ?? "")
        }
        for link in listers.sorted(by: { $0.learned > $1.learned }).prefix(Self.listerLimit) {
            if await isCovered(by: link.digest) { return true }
        }
        return false
    }

    /// Returns whether a manifest is a signature, an attestation, an SBOM, or an index of referrers, whose entries are
    /// checked on their own. The blobs must be text, so that no client can run them, whatever their media type says.
    private func isAttachment(_ key: Key, _ source: Prefetcher) async -> Bool {
        func examine() async throws -> Bool {
            let bytes = try await read(
                .manifest(key.repository, .digest(key.digest)), limit: Manifest.limit, source)
            guard let manifest = Manifest(attachment: bytes, byteLimit: ImageGraph.Limits.attachmentBytes)
            else {
                return false
            }
            for blob in manifest.blobs {
                let reservation = blob.size > signatureByteLimit ? await Self.memory.reserve(blob.size) : nil
                defer { reservation?.release() }
                let text = try await read(
                    .blob(key.repository, blob.digest), limit: blob.size + 1, source)
                guard text.count == blob.size, !text.contains(0),
                    String(validating: text, as: UTF8.self) != nil
                else { return false }
            }
            allowBlobs(of: manifest, in: key.repository)
            return true
        }
        if let known = attachments.withLock({ $0.value(for: key, now: .now) }) { return known }
        guard let found = try? await examine() else { return false }
        attachments.withLock { $0.set(found, for: key, until: .now + Self.allowedFor) }
        return found
    }
}
