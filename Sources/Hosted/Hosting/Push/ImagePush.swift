import ChunkStore
import DeltaTransfer
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// Pushes one manifest to its registry, with the blobs that the registry lacks (OCI distribution
/// specification 1.1, "Push").
struct ImagePush: Sendable {
    enum Failure: Error {
        /// The registry is currently unavailable.
        case unreachable(UpstreamFailure)
        /// The registry rejected the push.
        case refused(RegistryError)
    }

    let push: PendingPush
    let connection: RegistryConnection
    let source: any RegistrySource
    let coordinator: FetchCoordinator
    let uploads: UploadStates
    let deltas: DeltaService?
    let identity: UpstreamIdentity
    let clock: any MonotonicClock

    private var repository: Repository { push.repository }
    var writer: RepositoryWriter {
        RepositoryWriter(repository: repository, connection: connection, identity: identity)
    }

    /// Opens the manifest, or a blob that is linked to the repository.
    private func open(_ digest: Digest) async throws -> StoredObject? {
        try await RepositoryLinks.link(to: digest, of: push, in: coordinator)?.openVerified()
    }

    func run() async throws(Failure) {
        let bytes: [UInt8]
        let manifest: Manifest
        do {
            guard let object = try await open(push.digest) else {
                throw StoreError.unknownDigest(push.digest)
            }
            bytes = try await object.wholeBytes(atMost: Manifest.limit)
            manifest = try Manifest(parsing: bytes)
        } catch {
            throw .refused(
                RegistryError(
                    .notFound, .manifestUnknown,
                    "failed to read the manifest from this node's store: \(error)"))
        }
        try await pushBlobs(of: manifest)
        let metadata = try await send(
            "manifests/\(push.reference)",
            UpstreamWriteRequest(.put, contentType: push.type, body: .bytes(bytes)))
        try await confirm(metadata)
        // The client was told that the subject is indexed, but the registry did not confirm it.
        if let subject = manifest.subject, metadata.subject == nil {
            try await addReferrer(
                Descriptor(
                    mediaType: push.type, digest: push.digest, size: Int64(bytes.count),
                    artifactType: manifest.artifactType ?? manifest.config?.mediaType,
                    annotations: manifest.annotations), under: subject.digest)
        }
    }

    /// Throws unless the registry really stored the manifest. A gateway in front of it may answer 200 to
    /// anything.
    private func confirm(_ metadata: UpstreamMetadata) async throws(Failure) {
        if metadata.status == 201 || metadata.digest == "\(push.digest)" { return }
        let stored = try? await source.head(push.reference, of: repository, accept: [], as: identity)
        guard stored?.digest != push.digest else { return }
        throw .unreachable(
            .unusable(
                upstream: repository.registry.text,
                reason: "it did not return 201 for the manifest upload and does not have the manifest"))
    }

    /// Adds a manifest to its subject's fallback tag, for registries without a referrers API (OCI
    /// distribution specification 1.1, "Referrers Tag Schema").
    private func addReferrer(_ manifest: Descriptor, under subject: Digest) async throws(Failure) {
        guard let tag = try? Tag("\(subject.algorithm.rawValue)-\(subject.hex.prefix(64))") else { return }
        var listed: [Descriptor] = []
        do throws(UpstreamFailure) {
            let (_, bytes) = try await source.manifest(
                .tag(tag), of: repository, accept: [MediaType.index], as: identity)
            listed = (try? Manifest(parsing: bytes))?.manifests ?? []
        } catch {
            guard error.isNotFound else { throw Failure(error, of: repository, as: identity) }
        }
        if listed.contains(where: { $0.digest == manifest.digest }) { return }
        let index = ReferrersIndex(listed + [manifest]).bytes
        _ = try await send(
            "manifests/\(tag)", UpstreamWriteRequest(.put, contentType: MediaType.index, body: .bytes(index)))
    }

    private func pushBlobs(of manifest: Manifest) async throws(Failure) {
        let failure = await withTaskGroup(of: Failure?.self) { group -> Failure? in
            var rest = manifest.pushedBlobs[...]
            func begin() {
                guard let part = rest.popFirst() else { return }
                group.addTask {
                    do throws(Failure) { try await pushBlob(part, of: manifest) } catch { return error }
                    return nil
                }
            }
            for _ in 0..<3 { begin() }
            var failure: Failure?
            while let ended = await group.next() {
                if let ended {
                    // A rejection takes precedence over a network failure.
                    if case .refused = ended { failure = ended } else if failure == nil { failure = ended }
                }
                if failure == nil { begin() }
            }
            return failure
        }
        if let failure { throw failure }
    }

    // MARK: blobs

    private func pushBlob(_ part: Descriptor, of manifest: Manifest) async throws(Failure) {
        if try await has(part.digest, size: part.size) { return }
        let object: StoredObject?
        do { object = try await open(part.digest) } catch {
            throw .refused(
                RegistryError(
                    .notFound, .blobUnknown, "failed to read \(part.digest) from this node's store: \(error)")
            )
        }
        guard let object, object.digest == part.digest else {
            throw .refused(
                RegistryError(
                    .notFound, .manifestBlobUnknown,
                    "neither \(repository.registry) nor this node has \(part.digest), which the manifest references; push it first",
                    detail: ["digest": "\(part.digest)"]))
        }
        try await push(part, of: manifest) { () throws(Failure) in try await upload(object) }
    }

    func upload(_ object: StoredObject) async throws(Failure) {
        var upload = UpstreamUpload(object, to: writer, store: coordinator.store, states: uploads)
        try await upload.run()
    }

    func has(_ digest: Digest, size: Int64) async throws(Failure) -> Bool {
        do throws(UpstreamFailure) {
            return try await source.headBlob(digest, of: repository, as: identity)
                .isOf(digest, size: size)
        } catch {
            // Push permission does not imply pull permission. If there was a response, let the upload decide.
            guard error.isPushOutage else { return false }
            throw .unreachable(error)
        }
    }

    private func send(
        _ resource: String, _ change: UpstreamWriteRequest
    ) async throws(Failure) -> UpstreamMetadata {
        do throws(UpstreamFailure) { return try await writer.send(resource, change) } catch {
            throw writer.classify(error)
        }
    }
}
