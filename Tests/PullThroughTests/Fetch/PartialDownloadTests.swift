import ChunkStore
import Foundation
import Logging
import NIOCore
import PullThrough
import Support
import Synchronization
import Testing
import Upstream

/// What came of a blob before its transfer failed.
@Suite struct PartialDownloadTests {
    private static let bytes = [UInt8](repeating: 0x5a, count: 3 << 20)
    private static let part = 2 << 20

    /// Where a body stands still after its first parts.
    private struct Halt: Sendable {
        static let location = 2 << 16
        let isOver = OneShot<Void>()
        /// Fulfilled when more is wanted than came next, or nothing any more.
        let isPassed = OneShot<Void>()
    }

    /// Gives the blob once, whole or cut, and then refuses.
    private final class Source: BodySource {
        let name = "source"
        private let end: Int
        private let halt: Halt?
        private let offsets = Mutex<[Int64]>([])

        init(upTo end: Int, halt: Halt? = nil) { (self.end, self.halt) = (end, halt) }

        var asked: [Int64] { offsets.withLock { $0 } }

        func open(
            from offset: Int64, to end: Int64?, validator: String?
        ) async throws(UpstreamFailure) -> UpstreamResponse {
            let isFirst = offsets.withLock { offsets in
                offsets.append(offset)
                return offsets.count == 1
            }
            guard isFirst else { throw .refused(UpstreamErrorResponse(upstream: name, status: 403)) }
            var metadata = UpstreamMetadata()
            (metadata.offset, metadata.total) = (offset, Int64(PartialDownloadTests.bytes.count))
            let bytes = PartialDownloadTests.bytes[Int(offset)..<self.end]
            return UpstreamResponse(metadata: metadata, body: Body(bytes, halt: halt))
        }
    }

    private final class Body: UpstreamBody {
        private let left: Mutex<ArraySlice<UInt8>>
        private let halt: Halt?

        init(_ bytes: ArraySlice<UInt8>, halt: Halt?) {
            left = Mutex(bytes)
            self.halt = halt
        }

        func next() async throws(UpstreamFailure) -> ByteBuffer? {
            let location = left.withLock { $0.startIndex }
            if location == Halt.location { _ = try? await halt?.isOver.value() }
            if location > Halt.location { halt?.isPassed.fulfil(()) }
            let bytes = left.withLock { left in
                defer { left = left.dropFirst(1 << 16) }
                return left.prefix(1 << 16)
            }
            return bytes.isEmpty ? nil : ByteBuffer(bytes: bytes)
        }

        func cancel() { halt?.isPassed.fulfil(()) }
    }

    private func running(
        finishLimit: Int64 = TransferPolicy().finishLimit, _ body: (FetchCoordinator) async throws -> Void
    ) async throws {
        var policy = TransferPolicy()
        (policy.retryPauses, policy.finishLimit) = ([], finishLimit)
        try await withDelivery(policy, body)
    }

    /// The second client asks as somebody else, before the first transfer has put its bytes aside.
    @Test func resumesPartialDownloadForAnyClient() async throws {
        try await running { coordinator in
            let broken = Source(upTo: Self.part)
            let reader = try await Self.read(broken, "first", coordinator)
            await #expect(throws: FetchFailure.self) { while try await reader.next() != nil {} }

            let whole = Source(upTo: Self.bytes.count)
            let next = try await Self.read(whole, "second", coordinator)
            while try await next.next() != nil {}
            #expect(whole.asked == [Int64(Self.part)])
        }
    }

    /// Members read what this node fetches for them part by part.
    @Test func continuesTransferForClientRequestingNextPart() async throws {
        try await running(finishLimit: 0) { coordinator in
            let halt = Halt()
            let source = Source(upTo: Self.bytes.count, halt: halt)
            let first = try await Self.read(source, "body", coordinator)
            _ = try await first.next()
            first.pause()
            halt.isOver.fulfil(())
            try await halt.isPassed.value()

            do {
                let second = try await Self.read(source, "body", coordinator)
                while try await second.next() != nil {}
            } catch FetchFailure.notCached {
                // The transfer has already stored the body.
                #expect(try await coordinator.store.reference(ReferenceName("test/body")) != nil)
            }
            #expect(source.asked == [0])
        }
    }

    private static func read(
        _ source: Source, _ name: String, _ coordinator: FetchCoordinator
    ) async throws -> DownloadReader {
        let order = FetchRequest(
            name: try ReferenceName("test/\(name)"), expected: Digest(of: bytes), limit: .max,
            sources: [Fallback(source)], verifier: { DigestVerifier() })
        guard case .streaming(let head, let subscription, _) = try await coordinator.open(order).get() else {
            throw FetchFailure.notCached
        }
        return DownloadReader(subscription, head: head, range: nil, includesPrivate: true)
    }
}
