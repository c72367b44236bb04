import Foundation
import Holds
import Logging
import NodeConfig
import OCI
import Prefetch
import Routing
import Selectors
import ServerTesting
import StatusReport
import Support
import Testing

@testable import NodeTestSupport
@testable import Warming

/// A node whose downloads last until they are cancelled.
private final class StalledNode: ContentService, PinStore {
    let downloads = Watched(0)

    func ensure(_: ContentID, as _: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void)
        async throws(ContentFailure) -> StoredContent
    {
        downloads.update { $0 += 1 }
        _ = try? await OneShot<Void>().value()
        downloads.update { $0 -= 1 }
        throw ContentFailure(.invalid, "cancelled")
    }

    func tags(of _: Repository, options: FetchOptions) -> [String] { [] }
    func referrers(of _: Digest, in _: Repository, options: FetchOptions) -> [Descriptor] { [] }
    func pin(_: String) {}
    func unpin(_: String) -> Bool { false }
    func attribute(_: Set<String>, to _: HoldOwner) {}
    func pins() -> [String] { [] }
    func missing(_: [String]) -> [String] { [] }
}

@Suite("Interrupted runs of [[warm]]")
struct ScheduledWarmingTests {
    private let node = StalledNode()

    private func environment(module: String) throws -> ScheduledWarming.Environment {
        let text = "[[warm]]\nname = 'a'\nwhat = ['\(module)@v1.0.0']\nat = '22:00'\nuntil = '06:00'\n"
        let parser = PinPattern(
            try RegistryDirectory([], defaultHost: nil), knowsNames: true, publishedModules: [])
        return (
            try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration, parser, node, node
        )
    }

    /// Only the end of the window finishes a run. After the other events, the list is still due.
    @Test(arguments: ["window", "reload", "stop"])
    func anEventCancelsTheDownloads(event: String) async throws {
        let (directory, clock) = (try TemporaryDirectory(), ManualClock())
        let date = Watched(FakeTime.date)
        let warming = ScheduledWarming(
            try environment(module: "example.com/a"), file: directory.path + "/warm.json",
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, clock: clock,
            wallClock: { date.value })
        date.update { $0 += 86_400 }
        let task = Task { await warming.run() }
        try await waitUntil { node.downloads.value > 0 && warming.status?.first?.progress != nil }
        try await clock.waitForSleepers(1)
        switch event {
        case "window":
            date.update { $0 += 2 * 86_400 }
            clock.advance(by: .seconds(5))
        case "reload": warming.apply(try environment(module: "example.com/b"))
        default: task.cancel()
        }
        try await waitUntil { node.downloads.value == 0 }
        if event == "window" { try await waitUntil { try directory.read("warm.json").contains("began") } }
        task.cancel()
        await task.value
        #expect(try directory.read("warm.json").contains("began") == (event == "window"))
        #expect(warming.status?.first?.progress == nil)
    }
}
