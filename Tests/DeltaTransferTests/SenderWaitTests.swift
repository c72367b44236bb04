import OCI
import PullThrough
import Support
import Testing

@testable import DeltaTransfer

@Suite("Waiting for the sender of a delta")
struct SenderWaitTests {
    private let start = ContinuousClock.now

    private func wait(size: Int64, isLinkLimited: Bool = false) throws -> SenderWait {
        let repository = try #require(RepositoryKey("oci/registry.test/app@")?.value)
        let target = TargetLayer(name: LayerName(repository, Digest(of: [9])), size: size)
        return SenderWait(for: target, isLinkLimited: isLinkLimited, now: start)
    }

    /// Repeats a status every two seconds for two hours, and returns when and why the receiver gives up.
    private func outcome(
        _ status: DeltaStatus, _ demand: DownloadDemand, size: Int64 = 25_000_000, isLinkLimited: Bool = false
    ) throws -> String {
        var wait = try wait(size: size, isLinkLimited: isLinkLimited)
        for second in stride(from: 0, through: 7200, by: 2) {
            if case .giveUp(let reason) = wait.next(
                after: status, demand: demand, now: start + .seconds(second))
            {
                return "\(reason.label) after \(second) s"
            }
        }
        return "waits"
    }

    @Test(arguments: [DownloadDemand.background, .peer], [Int64(10_000), 25_000_000])
    func aBusySenderIsAwaitedWhileNoClientWaits(demand: DownloadDemand, size: Int64) throws {
        #expect(try outcome(.queued(bases: []), demand, size: size) == "waits")
        #expect(try outcome(.refused(.busy), demand, size: size) == "waits")
        #expect(try outcome(.fetching, demand, size: size) == "busy after 3600 s")
        #expect(try outcome(.refused(.noSpace), demand, size: size) == "no_space after 0 s")
    }

    @Test func aClientWaitsForALimitedTime() throws {
        #expect(try outcome(.refused(.busy), .client) == "busy after 0 s")
        #expect(try outcome(.queued(bases: []), .client) == "busy after 40 s")
        #expect(try outcome(.queued(bases: []), .client, isLinkLimited: true) == "waits")
        #expect(try outcome(.fetching, .client) == "busy after 3600 s")
        #expect(try outcome(.fetching, .client, size: 200_000) == "small after 2 s")
    }

    @Test func requestsAfterRefusalsBackOff() throws {
        var wait = try wait(size: 1 << 20)
        let steps = (0..<7).map { _ in wait.next(after: .refused(.busy), demand: .background, now: start) }
        #expect(steps == [2, 4, 8, 16, 32, 60, 60].map { SenderWait.Step.ask(after: .seconds($0)) })
    }
}
