import ChunkStore
import NIOCore
import RegistryCore
import Routing
import Support

/// An upload whose bytes are on this node.
struct LocalUpload: BlobUpload {
    /// Stores a blob under the references that it is given.
    typealias Store = ([Reference]) async throws -> Int64
    /// Chooses the references of a blob with this digest and size, and calls `Store` with them.
    typealias Link = @Sendable (Digest, Int64, Store) async throws -> Void

    /// The limits are checked again after this many bytes, because a body need not announce its length.
    private static let checkInterval: Int64 = 64 << 20

    let session: UploadSession
    let registry: HostedRegistry
    let service: HostingService
    let link: Link
    var writer = 0

    var id: UploadID { session.id }
    var count: Int64 { session.count }

    mutating func takeOver() async { writer = await session.takeOver() }

    func expect(_ bytes: Int64) async throws(RegistryError) {
        do throws(RegistryError) {
            try await service.checkQuota(of: registry, adding: bytes, to: session.repository)
            let (total, isOverflow) = count.addingReportingOverflow(bytes)
            if bytes > MemoryBudget.smallInputSize,
                await !service.content.store.couldHold(isOverflow ? .max : total)
            {
                throw service.lackOfSpace("\(StoreError.noSpace)", in: session.repository)
            }
        } catch {
            await cancel()
            throw error
        }
    }

    func append(_ bytes: ByteBuffer) async throws(RegistryError) {
        let before = count
        do { try await service.content.hosted.pushing { try await session.append(bytes, by: writer) } } catch
        {
            if error is UploadSession.Ended { throw .unknownUpload }
            // On a full disk, the partial upload would take space from others.
            if case StoreError.noSpace = error { await cancel() } else { await service.uploads.park(session) }
            throw service.refusal(error, in: session.repository)
        }
        if count / Self.checkInterval > before / Self.checkInterval { try await expect(0) }
    }

    func flush() {}

    func finish(as digest: Digest) async throws(RegistryError) {
        service.uploads.forget(session)
        do {
            try await link(digest, count) { try await session.finish(as: digest, $0, by: writer) }
        } catch {
            throw service.refusal(error, in: session.repository)
        }
    }

    func cancel() async { await service.uploads.cancel(session) }
}
