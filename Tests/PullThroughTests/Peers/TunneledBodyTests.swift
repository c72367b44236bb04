import Bandwidth
import NIOCore
import PeerExchange
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing
import Upstream

/// A parent that answers when it is told to, and in any order.
private final class Parent: Sendable {
    struct Query {
        let start: Int64
        let count: Int64
        let answer = OneShot<Result<TunneledResponse, UpstreamFailure>>()
    }

    let bytes: [UInt8]
    let questions = Mutex<[Query]>([])
    let asked = Mutex<Int64>(0)

    init(size: Int = 300_000) { bytes = (0..<size).map { UInt8(truncatingIfNeeded: $0 &* $0 >> 7) } }

    func reply(_ start: Int64, _ count: Int64, tag: String? = nil) -> TunneledResponse {
        TunneledResponse(
            status: 200, fields: tag.map { [.init("ETag", $0)] } ?? [], total: Int64(bytes.count),
            body: Array(bytes.dropFirst(Int(start)).prefix(Int(count))))
    }

    /// - Parameter ahead: parts of 32 KiB at most, unless it says otherwise.
    func body(
        _ tag: String? = nil,
        _ ahead: PrefetchWindow = PrefetchWindow(
            bandwidth: BandwidthLimiter(BandwidthSchedule(usual: 256 << 10)), clock: ContinuousClock())
    ) -> TunneledBody {
        TunneledBody(
            reply(0, 64 << 10, tag: tag), from: 0, to: Int64(bytes.count), limit: .max, of: "parent", ahead
        ) { start, count throws(UpstreamFailure) in
            let question = Query(start: start, count: count)
            self.asked.withLock { $0 += count }
            self.questions.withLock { $0.append(question) }
            do { return try await question.answer.value().get() } catch {
                throw error as? UpstreamFailure ?? .cancelled
            }
        }
    }

    /// Waits until so many questions have no answer, and takes them.
    func take(atLeast count: Int = 1) async throws -> [Query] {
        try await waitUntil(timeout: .seconds(600), every: .milliseconds(1)) {
            questions.withLock { $0.count } >= count
        }
        return questions.withLock { questions in
            defer { questions = [] }
            return questions.sorted { $0.start < $1.start }
        }
    }

    /// Answers everything from now on, the last questions first.
    func answerAll(_ tag: @escaping @Sendable (Query) -> String? = { _ in nil }) -> Task<Void, any Error> {
        Task {
            while true {
                for question in try await take().reversed() {
                    question.answer.fulfil(
                        .success(reply(question.start, question.count, tag: tag(question))))
                }
            }
        }
    }
}

extension TunneledBody {
    fileprivate func rest() async throws -> [UInt8] {
        var bytes: [UInt8] = []
        while let part = try await next() { bytes += part.readableBytesView }
        return bytes
    }
}

@Suite("A body that comes from a parent in parts") struct TunneledBodyTests {
    @Test func deliversConcurrentPartsInOrder() async throws {
        let parent = Parent()
        let body = parent.body()
        let first = try await parent.take(atLeast: 4)
        #expect(first.map(\.start) == first.indices.map { 64 << 10 + Int64($0) * first[0].count })
        parent.questions.withLock { $0 = first }
        let answering = parent.answerAll()
        defer { answering.cancel() }
        #expect(try await body.rest() == parent.bytes)
        #expect(parent.asked.withLock { $0 } == Int64(parent.bytes.count) - 64 << 10)
    }

    @Test func continuesAfterShortPart() async throws {
        let parent = Parent()
        let body = parent.body()
        let first = try await parent.take(atLeast: 4)
        first[0].answer.fulfil(.success(parent.reply(first[0].start, 1000)))
        let answering = parent.answerAll()
        defer { answering.cancel() }
        #expect(try await body.rest() == parent.bytes)
    }

    /// A parent that has to fetch it would ask for what is far ahead by itself.
    @Test func startsSmallRegardlessOfPreviousThroughput() async throws {
        let (ahead, parent, other) = (
            PrefetchWindow(bandwidth: BandwidthLimiter(), clock: ContinuousClock()), Parent(size: 2 << 20),
            Parent(size: 2 << 20)
        )
        let answering = parent.answerAll()
        defer { answering.cancel() }
        #expect(try await parent.body(nil, ahead).rest() == parent.bytes)
        let body = other.body(nil, ahead)
        _ = try await other.take(atLeast: 4)
        #expect(other.asked.withLock { $0 } <= 256 << 10)
        body.cancel()
    }

    @Test func deliversBytesPrecedingFailedPart() async throws {
        let parent = Parent()
        let body = parent.body()
        let first = try await parent.take(atLeast: 4)
        first[1].answer.fulfil(.failure(.unreachable(upstream: "parent", reason: "gone")))
        first[0].answer.fulfil(.success(parent.reply(first[0].start, first[0].count)))
        #expect(try await body.next()?.readableBytes == 64 << 10)
        #expect(try await body.next()?.readableBytes == Int(first[0].count))
        await #expect(throws: UpstreamFailure.unreachable(upstream: "parent", reason: "gone")) {
            try await body.next()
        }
    }

    @Test func refetchesEarlyPartsAndStopsIfFileChanges() async throws {
        let parent = Parent()
        let body = parent.body()
        let first = try await parent.take(atLeast: 4)
        first[0].answer.fulfil(.success(parent.reply(first[0].start, first[0].count, tag: "\"a\"")))
        for question in first.dropFirst() {
            question.answer.fulfil(.success(parent.reply(question.start, question.count)))
        }
        let answering = parent.answerAll { $0.start < 200_000 ? "\"a\"" : "\"b\"" }
        defer { answering.cancel() }
        var count = 0
        await #expect(throws: UpstreamFailure.self) {
            while let part = try await body.next() { count += part.readableBytes }
        }
        #expect(count > 150_000 && count < 200_000 + 32 << 10)
    }
}
