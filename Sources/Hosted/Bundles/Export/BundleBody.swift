import ChunkStore
import HTTPFront
import NIOCore
import Support
import Synchronization

/// Streams a bundle. Each object is verified against its digest as it is written, so that corruption is
/// detected here and not at the destination.
package final class BundleBody: BodyProducer {
    private static let block: Int64 = 1 << 20

    private struct Progress {
        var isHeadOut = false
        var index = 0
        var current: (object: StoredObject, offset: Int64, hasher: DigestHasher)?
    }

    private let head: [UInt8]
    private let objects: [BundleObject]
    private let deltas: [Digest: StoredObject]
    private let store: ChunkStore
    private let progress = Mutex(Progress())
    /// The bundle's length in bytes.
    package let byteCount: Int64

    init(head: [UInt8], contents: Exporter.Contents, store: ChunkStore) {
        let manifest = contents.manifest
        deltas = contents.deltas
        self.head = head
        self.store = store
        objects = manifest.objects.filter { !$0.isAbsent }
        byteCount = Int64(head.count) + manifest.contentSize
    }

    package func next() async throws -> BodyPart? {
        // This method is never called concurrently.
        var state = progress.withLock { $0 }
        defer { progress.withLock { $0 = state } }
        guard state.isHeadOut else {
            state.isHeadOut = true
            return .bytes(ByteBuffer(bytes: head))
        }
        while true {
            guard let current = state.current else {
                guard state.index < objects.count else { return nil }
                let wanted = objects[state.index]
                state.index += 1
                if let delta = deltas[wanted.digest] {
                    state.current = (delta, 0, DigestHasher(delta.digest.algorithm))
                    continue
                }
                let object = try await StoreUse.unrecorded {
                    try await store.object(wanted.digest, comparedUpTo: nil)
                }
                guard let object, object.size == wanted.size else {
                    throw CommandFailure(
                        .incomplete,
                        "\(wanted.references[0].name) was evicted or removed during the export; run the export again"
                    )
                }
                state.current = (object, 0, DigestHasher(wanted.digest.algorithm))
                continue
            }
            let object = current.object
            guard current.offset < object.size else {
                state.current = nil
                continue
            }
            var (offset, hasher) = (current.offset, current.hasher)
            let bytes = try await object.read(offset..<min(object.size, offset + Self.block))
            hasher.update(bytes)
            offset += Int64(bytes.count)
            // Verify the object before its last bytes are sent.
            if offset == object.size, hasher.finalize() != object.digest {
                throw try await damaged(object.digest)
            }
            state.current = (object, offset, hasher)
            return .bytes(ByteBuffer(bytes: bytes))
        }
    }

    private func damaged(_ digest: Digest) async throws -> CommandFailure {
        // Have the store verify the object itself and notify the observers of disk errors.
        store.markSuspect(digest)
        if try await store.object(digest) != nil {
            try await store.remove(digest, because: "an export found that the stored object is corrupt")
        }
        return CommandFailure(
            .inputOutput,
            "\(digest) is corrupt on disk and was removed: fetch it again, then rerun the export")
    }

    package func cancelled() {}
}

/// Streams a node's inventory as a file for `edgenode export --inventory`.
package final class InventoryBody: BodyProducer {
    private struct Progress {
        var isHeadOut = false
        var isOver = false
        var last: Int64 = 0
        var count = 0
    }

    private let store: ChunkStore
    private let progress = Mutex(Progress())

    package init(_ store: ChunkStore) { self.store = store }

    package func next() async throws -> BodyPart? {
        var state = progress.withLock { $0 }
        defer { progress.withLock { $0 = state } }
        guard state.isHeadOut else {
            state.isHeadOut = true
            state.count = 1
            return .bytes(ByteBuffer(bytes: Inventory.head + Inventory.lines([Inventory.deltaFormat2])))
        }
        guard !state.isOver else { return nil }
        let page = try await store.blobs(after: state.last)
        guard let end = page.last else {
            state.isOver = true
            return .bytes(ByteBuffer(bytes: Inventory.end(state.count)))
        }
        state.last = end.id
        state.count += page.count
        return .bytes(ByteBuffer(bytes: Inventory.lines(page.map(\.digest))))
    }

    package func cancelled() {}
}
