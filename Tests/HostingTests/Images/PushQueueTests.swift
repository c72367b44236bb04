import ChunkStore
import Foundation
import Logging
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing
import Upstream

@testable import Hosting
@testable import OCI
@testable import OCIClient
@testable import ProxyTestSupport
@testable import RegistryCore

@Suite("Push queue", .timeLimit(.minutes(5)))
struct PushQueueTests {
    /// Fails every upload without using the network.
    private struct UnreachableTransport: UpstreamTransport {
        func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
            throw FakeRegistry.down
        }
    }

    private let clock = ManualClock()
    private let registry = FakeRegistry()
    private let backlog = PushBacklog()
    private let image = TestImage()

    /// The attempts to push `image`: each begins with one HEAD request for its layer.
    private var attempts: Int { registry.asked.count { $0.contains("\(image.layerDigest(0))") } }

    private func makeQueue(_ node: RegistryNode) throws -> PushQueue {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let pool = UpstreamPool(
            transport: UnreachableTransport(), metrics: node.metrics.upstreams, logger: logger)
        let client = try RegistryClient(
            [try RegistryNode.upstream("far.test")], pool: pool, metrics: node.metrics.registries,
            upstreamMetrics: node.metrics.upstreams, logger: logger)
        return PushQueue(
            source: registry, connection: { client.connection(to: $0) }, coordinator: node.coordinator,
            logins: PushCredentialStore(path: nil), backlog: backlog, audit: NoAuditLog(), clock: clock,
            logger: logger)
    }

    /// Runs a queue that finds the manifest of `image`, without its blobs, in the store.
    private func withRunningQueue(_ body: (PushQueue) async throws -> Void) async throws {
        try await RegistryNode.runningWithHosting(FakeRegistry()) { node in
            _ = try await Self.store([String(decoding: image.manifest, as: UTF8.self)], in: node)
            let queue = try makeQueue(node)
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { await queue.run() }
                defer { group.cancelAll() }
                try await body(queue)
            }
        }
    }

    /// Waits until an attempt has ended and the next is scheduled. Only then may the clock advance.
    private func waitForAttempt(_ number: Int) async throws {
        try await waitUntil { attempts >= number }
        try await waitUntil { backlog.slots.withLock { $0.working.isEmpty } }
    }

    /// Stores pushes of one tag, one after the other.
    private static func store(_ contents: [String], in node: RegistryNode) async throws -> [Reference] {
        let repository = try Repository(try RegistryHost("far.test"), try RepositoryName("app"))
        var pushes: [Reference] = []
        for (number, text) in contents.enumerated() {
            let bytes = Array(text.utf8)
            let push = try #require(
                PendingPush.reference(
                    Int64(number), repository, .tag(try Tag("1")), to: Digest(of: bytes),
                    size: Int64(bytes.count), type: MediaType.manifest, login: nil, at: Date()))
            var link = push
            link.name = repository.referenceName(of: push.digest)
            try await node.store.keep(bytes, expecting: push.digest, references: [link, push], sync: false)
            pushes.append(push)
        }
        return pushes
    }

    @Test func tagNeverRevertsToEarlierPush() async throws {
        try await RegistryNode.runningWithHosting(FakeRegistry()) { node in
            let pushes = try await Self.store(["one", "two"], in: node)
            let queue = try makeQueue(node)
            let tag = try ReferenceName("\(Repository.prefix)far.test/app:1")
            #expect(await queue.isWaiting(tag))
            try await queue.show(try #require(PendingPush(pushes[0])))
            #expect(try await node.store.reference(tag)?.digest == pushes[1].digest)
        }
    }

    @Test func releasesWaitingClientsOnReloadOrShutdown() async throws {
        try await RegistryNode.runningWithHosting(FakeRegistry()) { node in
            let queue = try makeQueue(node)
            let pushes = try await Self.store(["one"], in: node)
            async let outcome = queue.deliver(queue.add(pushes, blobs: []))
            try await waitUntil { queue.states["far.test"]?.waiting == 1 }
            let run = Task {
                while !Task.isCancelled { await Task.yield() }
                await queue.run()
            }
            run.cancel()
            await run.value
            try await clock.waitForSleeper(dueIn: .seconds(3))
            clock.advance(by: .seconds(3))
            guard case .kept = await outcome else {
                Issue.record("it is not kept")
                return
            }
        }
    }

    @Test func clientWaitsAtMost25Seconds() async throws {
        try await RegistryNode.runningWithHosting(FakeRegistry()) { node in
            let queue = try makeQueue(node)
            let waiting = queue.add(try await Self.store(["one"], in: node), blobs: [])
            async let outcome = queue.deliver(waiting)
            try await clock.waitForSleeper(dueIn: .seconds(25))
            clock.advance(by: .seconds(25))
            guard case .kept = await outcome else {
                Issue.record("the push is not queued")
                return
            }
            #expect(queue.states["far.test"]?.waiting == 1)
        }
    }

    @Test func retriesIndefinitelyWithBackoffCappedAtOneMinute() async throws {
        registry.goDown()
        // More than the 10 attempts after which a reachable registry counts as having refused the push.
        let pauses: [Int] = [1, 2, 4, 8, 16, 32, 60, 60, 60, 60, 60]
        try await withRunningQueue { queue in
            for (index, seconds) in pauses.enumerated() {
                try await waitForAttempt(index + 1)
                try await clock.waitForSleeper(dueIn: .seconds(seconds))
                try #require(attempts == index + 1)
                clock.advance(by: .seconds(seconds))
            }
            try await waitForAttempt(pauses.count + 1)
            let state = try #require(queue.states["far.test"])
            #expect(state.waiting == 1 && state.refused == 0)
        }
    }

    @Test func retries15MinutesAfterRejection() async throws {
        // The push is refused because neither the registry nor the node has its blobs.
        try await withRunningQueue { queue in
            try await waitForAttempt(1)
            #expect(queue.states["far.test"]?.refused == 1)
            clock.advance(by: .seconds(899))
            try await clock.waitForSleeper(dueIn: .seconds(1))
            #expect(attempts == 1)
            clock.advance(by: .seconds(1))
            try await waitForAttempt(2)
        }
    }

    @Test func removesOrphanedBlobsEvenWhenPushIsDisabled() async throws {
        try await RegistryNode.runningWithHosting(FakeRegistry()) { node in
            let repository = try Repository(try RegistryHost("far.test"), try RepositoryName("app"))
            let (bytes, now) = (Array("left".utf8), node.clock.storeClock.now)
            let name = try #require(repository.pushName(of: Digest(of: bytes)))
            let kept = Reference(
                name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: now, checked: now,
                origin: .imported, verified: .verified, access: .private)
            try await node.store.put(bytes, references: [kept])
            node.clock.advance(seconds: 2 * 86_400)
            let work = Task { await node.responder.maintain() }
            try await waitUntil { try await node.store.reference(name) == nil }
            work.cancel()
            await work.value
        }
    }
}
