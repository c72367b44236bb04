import ChunkStore
import HTTPFront
import HostedLog
import Logging
import OCI
import RegistryCore
import Replication
import Routing
import Support

/// The steps of a push that are the same for this node's clients and for requests that peers relay.
extension HostingService {
    /// Adds a blob to a hosted repository.
    func addBlob(_ digest: Digest, size: Int64, to repository: Repository, store: LocalUpload.Store)
        async throws
    {
        let link = repository.link(to: HostedBlob(digest, size: size), time: clock.milliseconds())
        // If a manifest with this digest is pushed at the same time, `content` restores its link.
        try await content.addBlob(digest, to: repository) {
            try await store(try await sparingManifest(digest, of: repository, [link]))
        }
    }

    /// Returns the references for a blob. If the repository has a manifest with the same digest, its link stays as
    /// it is.
    func sparingManifest(_ digest: Digest, of repository: Repository, _ references: [Reference]) async throws
        -> [Reference]
    {
        guard let link = try await content.store.reference(repository.referenceName(of: digest)),
            link.isOfManifest
        else { return references }
        return references.map { $0.name == link.name ? link : $0 }
    }

    /// - Parameter bytes: the number of bytes expected in addition to the uploads in progress.
    func checkQuota(of registry: HostedRegistry, adding bytes: Int64, to repository: Repository)
        async throws(RegistryError)
    {
        guard registry.quota > 0 else { return }
        await content.replicator.waitUntilReady()
        let used = content.hosted.usedBytes(of: registry.host)
        // The announced size is untrusted, so it must not be added to anything.
        guard bytes > registry.quota - used - uploads.bytes(of: registry.host) else { return }
        await pushWasRefused(to: repository)
        throw RegistryError(HostingRefusal.quota(registry: registry.host, used: used, limit: registry.quota))
    }

    func lackOfSpace(_ reason: String, in repository: Repository) -> RegistryError {
        logger.error("failed to store a push to \(repository): \(reason)")
        return RegistryError(
            Status(507, reason: "Insufficient Storage"), .unavailable,
            "not enough space on this node: \(reason)",
            headers: ["Retry-After": "60"])
    }

    /// Returns the client error for a failed change.
    func refusal(_ error: any Error, in repository: Repository) -> RegistryError {
        switch error {
        case StoreError.digestMismatch(let expected, let found):
            return RegistryError(
                .badRequest, .digestInvalid, "the uploaded data has the digest \(found), not \(expected)")
        case let refusal as HostingRefusal: return RegistryError(refusal)
        case let failure as ReplicationError:
            logger.warning("refused a push to \(repository): \(failure)")
            return RegistryError(
                failure.isFull ? Status(507, reason: "Insufficient Storage") : .serviceUnavailable,
                .unavailable,
                "\(failure)", headers: ["Retry-After": "10"])
        case is UploadSession.Ended: return .unknownUpload
        case StoreError.noSpace:
            return lackOfSpace(space.pushWasRefused() ?? "\(error)", in: repository)
        default:
            logger.error("failed to store a push to \(repository): \(error)")
            return RegistryError(
                .serviceUnavailable, .unavailable, "failed to store the upload: \(error)",
                headers: ["Retry-After": "60"])
        }
    }
}

extension RegistryError {
    init(_ refusal: HostingRefusal) {
        switch refusal {
        case .missingBlob(let digest, _), .deletedPlatform(let digest, _):
            self.init(.notFound, .manifestBlobUnknown, "\(refusal)", detail: ["digest": "\(digest)"])
        case .immutable, .protected, .immutableElsewhere, .pinned:
            self.init(Status(409), .denied, "\(refusal)")
        case .notFound(.blob): self.init(.notFound, .blobUnknown, "\(refusal)")
        case .notFound, .purged, .unconfigured: self.init(.notFound, .manifestUnknown, "\(refusal)")
        case .quota: self = .denied("\(refusal)")
        case .tooManyParts: self.init(.contentTooLarge, .sizeInvalid, "\(refusal)")
        }
    }
}
