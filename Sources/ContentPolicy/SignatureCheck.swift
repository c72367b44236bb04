import Access
import OCI
import Prefetch
import RegistryCore
import Sigstore
import Support
import Synchronization

/// Allows the manifests that have a trusted signature, what they list, and signatures themselves (docs/signatures.md).
final class SignatureCheck: ContentCheck {
    private struct Key: Hashable {
        let repository: Repository
        let digest: Digest
    }

    private enum Finding {
        /// A signed manifest lists it.
        case listed
        /// A manifest that is signed or listed, and whose own entries have been recorded.
        case signed
        case attachment
        case denied(String)
    }

    /// How long a deleted signature still counts, and how long a new one may go unnoticed.
    private static let (allowedFor, deniedFor) = (Duration.seconds(3600), Duration.seconds(3))
    private static let (depthLimit, signatureLimit, listerLimit, attachmentByteLimit) = (
        4, 128, 1000, Int64(32 << 20)
    )
    private static let attachmentTypes = [
        Signature.simpleSigningType, "application/vnd.dev.sigstore.bundle", "application/vnd.dsse.envelope",
        "application/vnd.in-toto", "application/jose+json",
        "text/spdx", "application/spdx", "application/vnd.cyclonedx", "application/vnd.syft",
    ]

    private let signers: Signers
    private let source: Watched<Prefetcher?>
    private let findings = Mutex(ExpiringCache<Key, Finding>(limit: 1 << 16))
    private let examinations = SingleFlight<PolicyContent, PolicyVerdict>()

    init(_ signers: Signers, source: Watched<Prefetcher?>) { (self.signers, self.source) = (signers, source) }

    func verdict(on content: PolicyContent) -> PolicyDecision {
        let (key, isManifest): (Key, Bool)
        switch content {
        case .manifest(let repository, _, let digest):
            (key, isManifest) = (Key(repository: repository, digest: digest), true)
        case .blob(let repository, let digest):
            (key, isManifest) = (Key(repository: repository, digest: digest), false)
        case .tag, .zip, .version: return .now(.allow)
        }
        switch (finding(key), isManifest) {
        case (.signed?, _), (.listed?, false), (.attachment?, false): return .now(.allow)
        case (.denied(let reason)?, true): return .now(.deny(reason: reason))
        default: break
        }
        return .later { [self] in
            let verdict = try? await examinations.run(content) { [self] in
                guard let source = source.value else { return .deny(reason: "the node is starting") }
                return await PolicyContent.$isExempt.withValue(true) {
                    if isManifest { return await examine(manifest: key, depth: 0, source) }
                    return await isListed(key, isBlob: true, depth: 0, source)
                        ? .allow
                        : .deny(
                            reason:
                                "no image with a trusted signature in \(key.repository) lists \(key.digest)")
                }
            }
            return verdict?.0 ?? .deny(reason: "the request was canceled")
        }
    }

    private func finding(_ key: Key) -> Finding? { findings.withLock { $0.value(for: key, now: .now) } }

    private func record(_ finding: Finding, for digests: [Digest], in repository: Repository) {
        let now = ContinuousClock.now
        findings.withLock { findings in
            for key in digests.map({ Key(repository: repository, digest: $0) }) {
                switch (findings.value(for: key, now: now), finding) {
                case (.signed?, _), (.listed?, .attachment), (.listed?, .denied): break
                case (_, .denied): findings.set(finding, for: key, until: now + Self.deniedFor)
                default: findings.set(finding, for: key, until: now + Self.allowedFor)
                }
            }
        }
    }

    private func read(
        _ kind: String, _ digest: Digest, of repository: Repository, limit: Int64, _ source: Prefetcher
    ) async throws -> [UInt8] {
        try await source.fetcher.get(repository.requestTarget("\(kind)/\(digest)"), keeping: limit).body
    }

    private func manifest(_ digest: Digest, of repository: Repository, _ source: Prefetcher) async throws
        -> Manifest
    {
        try Manifest(
            parsing: try await read("manifests", digest, of: repository, limit: Manifest.limit, source))
    }

    private func examine(manifest key: Key, depth: Int, _ source: Prefetcher) async -> PolicyVerdict {
        var reason: String
        do {
            let known = finding(key)
            if case .signed? = known { return .allow }
            if case .denied(let reason)? = known { return .deny(reason: reason) }
            let manifest = try await manifest(key.digest, of: key.repository, source)
            var defect: String?
            if case .listed? = known {
                defect = nil
            } else if try await isAttachment(manifest, of: key.repository, source) {
                record(
                    .attachment, for: (manifest.layers + [manifest.config].compactMap(\.self)).map(\.digest),
                    in: key.repository)
                return .allow
            } else if await !isListed(key, depth: depth, source) {
                defect = await signatureDefect(of: key, source)
            }
            guard let defect else {
                record(.listed, for: manifest.children.map(\.digest), in: key.repository)
                record(.signed, for: [key.digest], in: key.repository)
                return .allow
            }
            reason = defect
        } catch { reason = "it cannot be checked: \(error)" }
        reason = "\(key.repository)@\(key.digest) needs a trusted signature, but \(reason)"
        record(.denied(reason), for: [key.digest], in: key.repository)
        return .deny(reason: reason)
    }

    /// Returns whether an allowed manifest lists the digest. A client that has the manifest asks only for the rest.
    private func isListed(_ key: Key, isBlob: Bool = false, depth: Int, _ source: Prefetcher) async -> Bool {
        func isCovered(by lister: Digest) async -> Bool {
            guard let manifest = try? await source.store.parsedManifest(lister),
                manifest.children.contains(where: { $0.digest == key.digest }),
                await examine(
                    manifest: Key(repository: key.repository, digest: lister), depth: depth + 1, source)
                    == .allow
            else { return false }
            if case .signed? = finding(Key(repository: key.repository, digest: lister)) {
                record(.listed, for: [key.digest], in: key.repository)
                return true
            }
            // An attachment covers only its blobs.
            return isBlob && !manifest.isIndex
        }
        guard depth < Self.depthLimit else { return false }
        let last = try? await source.store.reference(key.repository.partName(of: key.digest))
        if let last, await isCovered(by: last.digest) { return true }
        // The store records only the last manifest that lists a digest, and another one may be signed.
        guard last != nil else { return false }
        let links =
            (try? await source.store.references(prefix: "\(Repository.prefix)\(key.repository)@")) ?? []
        for link in links.filter(\.isOfManifest).sorted(by: { $0.learned > $1.learned }).prefix(
            Self.listerLimit) where link.digest != last?.digest
        {
            if await isCovered(by: link.digest) { return true }
        }
        return false
    }

    /// Returns whether a manifest is a signature, an attestation, an SBOM, or an index of referrers, whose entries are
    /// checked on their own. The layers must be text, so that no client can run them, whatever their media type says.
    private func isAttachment(_ manifest: Manifest, of repository: Repository, _ source: Prefetcher)
        async throws -> Bool
    {
        if manifest.isIndex {
            return manifest.manifests.allSatisfy { $0.artifactType != nil && $0.platform == nil }
                && manifest.children.count == manifest.manifests.count && manifest.artifactType == nil
        }
        guard (1...Self.signatureLimit).contains(manifest.layers.count),
            manifest.layers.allSatisfy({
                Self.attachmentTypes.contains(where: $0.mediaType.hasPrefix) && $0.urls.isEmpty
                    && $0.size <= Self.attachmentByteLimit
            })
        else { return false }
        for blob in manifest.layers + [manifest.config].compactMap(\.self) {
            let bytes = try await read(
                "blobs", blob.digest, of: repository, limit: Self.attachmentByteLimit, source)
            guard bytes.count == blob.size, !bytes.contains(0),
                String(validating: bytes, as: UTF8.self) != nil
            else { return false }
        }
        return true
    }

    /// Returns nil if the manifest has a trusted signature. Stored signatures are tried before the registry is asked.
    private func signatureDefect(of key: Key, _ source: Prefetcher) async -> String? {
        var (tried, room, defect) = (Set<Digest>(), Self.signatureLimit, "it has none")
        func hasSignature(among attachments: [Digest]) async -> Bool {
            for attachment in attachments.prefix(Prefetcher.attachmentLimit + 3)
            where tried.insert(attachment).inserted {
                do {
                    for layer in try await manifest(attachment, of: key.repository, source).layers.reversed()
                    where [Signature.simpleSigningType, Signature.bundleType].contains(layer.mediaType)
                        && layer.size <= signatureByteLimit && room > 0
                    {
                        room -= 1
                        let bytes = try await read(
                            "blobs", layer.digest, of: key.repository, limit: Int64(signatureByteLimit),
                            source)
                        do {
                            try signers.verify(
                                layer.mediaType == Signature.bundleType
                                    ? Signature(bundle: bytes, ofImage: key.digest)
                                    : Signature(simpleSigning: bytes, ofImage: key.digest) {
                                        layer.annotations[$0]
                                    })
                            return true
                        } catch { defect = "its signature is refused: \(error)" }
                    }
                } catch { defect = "its signature cannot be read: \(error)" }
            }
            return false
        }
        if await hasSignature(
            among: (try? await source.store.attachments(of: key.digest, in: key.repository)) ?? [])
        {
            return nil
        }
        let (found, failure) = await source.findAttachments(
            of: key.digest, in: key.repository, tags: Array(Tag.companions(of: key.digest).prefix(1)))
        if await hasSignature(among: found) { return nil }
        return failure.map { "its signatures cannot be fetched: \($0)" } ?? defect
    }
}
