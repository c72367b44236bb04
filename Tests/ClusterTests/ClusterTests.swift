import Foundation
import Testing

#if canImport(Glibc)
    import Glibc
#endif

/// Real nodes with real clients in network namespaces of their own (scripts/measure-cluster.sh).
@Suite(
    .serialized, .timeLimit(.minutes(20)),
    .enabled(if: geteuid() == 0, "network namespaces need root"))
struct ClusterTests {
    @Test func fetchesBlobOnceEvenIfFetchingNodeIsKilled() async throws {
        try await run(["-n", "60000000", "crowd", "late", "kill"])
    }

    @Test func datagramLossCausesNoDuplicateFetch() async throws {
        try await run(["-n", "60000000", "loss"])
    }

    @Test func servesDuringPartitionsAndRecovers() async throws { try await run(["cuts"]) }

    @Test func pullsSurviveRepeatedNodeCrashes() async throws {
        try await run(["-s", isSoak ? "600" : "40", "churn"])
    }

    @Test func rejectsNonMembersRevokedNodesAndFloods() async throws { try await run(["strangers"]) }

    @Test func doctorReportsPacketLossAndItsDirection() async throws { try await run(["doctor"]) }

    @Test func privateContentRequiresCredentialsAndPeerRole() async throws { try await run(["private"]) }

    @Test func toleratesAndReportsLyingOrStalledPeer() async throws { try await run(["liars"]) }

    @Test func toleratesAndReportsClockSkew() async throws { try await run(["skew"]) }

    @Test func acceptsNewerPeerAndRejectsIncompatibleOne() async throws { try await run(["later"]) }

    @Test func peersFindNodeAfterAddressChange() async throws { try await run(["addresses"]) }

    /// The bytes on the link vary with the machine's load, so only `make soak` limits them. The download simulation counts
    /// them in virtual time.
    @Test func contentCrossesWANOnceDespiteFailures() async throws {
        try await run((isSoak ? [] : ["-u"]) + ["-n", "4000000", "sites"])
    }

    @Test("twenty nodes with nothing to do keep each other", .enabled(if: isSoak))
    func idle() async throws { try await run(["-s", "300", "idle"]) }
}

/// Are the long runs wanted too?
private let isSoak = ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1"

/// Runs scenarios with the binary that was built together with these tests. What the script reports as failed fails the
/// test; it cleans up after itself, also when its time is over.
private func run(_ words: [String], sourceLocation: SourceLocation = #_sourceLocation) async throws {
    let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()
    let script = Process()
    script.executableURL = URL(fileURLWithPath: "/usr/bin/timeout")
    script.arguments = ["--kill-after", "20", "1100", "scripts/measure-cluster.sh"] + words
    script.currentDirectoryURL = root
    // The build put the node beside these tests.
    let node = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
        .appendingPathComponent("edgenode").path
    script.environment = ProcessInfo.processInfo.environment.merging(["EDGENODE": node]) { $1 }
    let output = Pipe()
    script.standardOutput = output
    script.standardError = output
    let text: String = try await withCheckedThrowingContinuation { continuation in
        Thread {
            continuation.resume(
                with: Result {
                    try script.run()
                    let bytes = output.fileHandleForReading.readDataToEndOfFile()
                    script.waitUntilExit()
                    return String(decoding: bytes, as: UTF8.self)
                })
        }.start()
    }
    print(text)
    #expect(
        script.terminationStatus == 0, "measure-cluster.sh \(words.joined(separator: " ")): \(text)",
        sourceLocation: sourceLocation)
}
