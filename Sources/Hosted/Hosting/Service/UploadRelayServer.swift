import ChunkStore
import HostedLog
import NIOCore
import OCI
import RegistryCore
import Replication
import Routing
import Support
import Synchronization

/// Performs the steps of uploads that peers relay to this node. The peer has already authorized the client.
final class UploadRelayServer: Sendable {
    /// How long a request waits for its step before the reply says that it is pending.
    private static let longPoll = Duration.milliseconds(700)
    /// A step is forgotten if its peer has not asked about it for this long.
    private static let retention = Duration.seconds(60)

    /// The steps whose last reply was `pending`, by request number.
    private let pending = Mutex<[UInt64: (result: OneShot<UploadRelayReply>, time: ContinuousClock.Instant)]>(
        [:])

    func answer(_ bytes: [UInt8], for service: HostingService) async -> UploadRelayReply {
        guard let request = try? UploadRelayRequest(parsing: bytes) else { return .unknown }
        let result: OneShot<UploadRelayReply>
        if case .poll = request.step {
            guard let known = pending.withLock({ $0.removeValue(forKey: request.number) }) else {
                return .unknown
            }
            result = known.result
        } else {
            result = OneShot()
            Task { result.fulfil(await Self.perform(request, service)) }
        }
        if let reply = try? await result.value(within: Self.longPoll) { return reply }
        let now = ContinuousClock.now
        pending.withLock { pending in
            pending = pending.filter { now - $0.value.time < Self.retention }
            pending[request.number] = (result, now)
        }
        return .pending
    }

    private static func perform(_ request: UploadRelayRequest, _ service: HostingService) async
        -> UploadRelayReply
    {
        guard let (repository, registry) = replicated(request.repository, service) else { return .unknown }
        do {
            if case .mount(let digest, let source) = request.step {
                return try await mount(digest, from: source, to: repository, service)
            }
            guard let session = try await service.uploads.find(request.upload, in: repository) else {
                return .unknown
            }
            var upload = LocalUpload(session: session, registry: registry, service: service) {
                try await service.addBlob($0, size: $1, to: repository, store: $2)
            }
            switch request.step {
            case .status, .poll, .mount: break
            case .takeOver: await upload.takeOver()
            case .expect(let bytes): try await upload.expect(bytes)
            case .append(let writer, let offset, let bytes):
                // Writer numbers start again when a parked upload is resumed.
                guard offset == upload.count else { return .unknown }
                upload.writer = writer
                try await upload.append(ByteBuffer(bytes: bytes))
            case .finish(let writer, let digest):
                upload.writer = writer
                try await upload.finish(as: digest)
            case .cancel: await upload.cancel()
            }
            return .done(count: upload.count, writer: upload.writer)
        } catch {
            let refusal = error as? RegistryError ?? service.refusal(error, in: repository)
            if refusal.status.code == 507 { await service.pushWasRefused(to: repository) }
            return .refused(refusal)
        }
    }

    private static func mount(
        _ digest: Digest, from name: String, to repository: Repository, _ service: HostingService
    ) async throws -> UploadRelayReply {
        let store = service.content.store
        guard let (source, _) = replicated(name, service),
            let link = try await store.reference(source.referenceName(of: digest)), !link.isOfManifest
        else { return .unknown }
        do {
            try await service.addBlob(digest, size: link.size, to: repository) { references in
                for reference in references { try await store.setReference(reference) }
                return link.size
            }
        } catch StoreError.unknownDigest {
            return .unknown
        }
        return .done(count: link.size, writer: 0)
    }

    /// Returns a repository and its registry, if this node replicates it.
    private static func replicated(_ name: String, _ service: HostingService) -> (Repository, HostedRegistry)?
    {
        let group = HostedGroup.repository(name)
        guard let repository = group.repository, let registry = service.content.tables.registry(of: group),
            service.content.isShared(registry)
        else { return nil }
        return (repository, registry)
    }
}
