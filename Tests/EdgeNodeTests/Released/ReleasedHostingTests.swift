import Foundation
import Testing

@testable import NodeTestSupport
@testable import Replication
@testable import StatusReport
@testable import StatusUI

@Suite("Hosted content, queued pushes and traffic history of release f94722c8", .serialized)
struct ReleasedHostingTests {
    private let release = Release.vf94722c8

    @Test(arguments: ["first", "second"])
    func preservesTagsReferrersAndDeletions(data: String) async throws {
        let site = try await ReleasedSite(release, data)
        let (process, url) = try await site.node.start()
        try await expectListsAndDeletions(of: data, in: site, at: url)
        try await ReleasedSite.stop(process)
    }

    @Test(arguments: [false, true])
    func staleNodeCatchesUpWithoutRestoringDeletedContent(isIndexLost: Bool) async throws {
        let site = try await ReleasedSite(release, "first")
        var member = try await ReleasedSite(release, "second")
        member.node.environment["EDGENODE_CLUSTER_SEEDS"] = site.clusterAddress
        if isIndexLost {
            try site.deleteIndex()
            try member.deleteIndex()
        }
        let (first, firstURL) = try await site.node.start()
        let (second, secondURL) = try await member.node.start()
        let deleted = try release.deleted("first")
        try await ReleasedSite.waitFor("deletions are not replicated") {
            try await member.found(deleted, at: secondURL)
        }
        try await ReleasedSite.waitFor("replicas are missing") {
            let node = try await status(firstURL)
            let hosting = try #require(node.registries.compactMap(\.hosting).first)
            let isComplete = hosting.missingReplicas == 0 && node.modules?.missingReplicas == 0
            return isComplete ? [] : ["\(hosting)", "\(String(describing: node.modules))"]
        }
        try await expectListsAndDeletions(of: "first", in: site, at: firstURL)
        try await site.expectServed(try release.served("first"), at: firstURL)

        // Without its peer, the second node can serve only its own replicas. Queued pushes are not replicated.
        try await ReleasedSite.stop(first)
        try await expectListsAndDeletions(of: "first", in: member, at: secondURL)
        try await member.expectServed(
            try release.served("first").filter { !$0.path.hasPrefix("/v2/corp.sample.test/") }, at: secondURL)
        try await ReleasedSite.stop(second)
    }

    @Test func replicationListFormatIsUnchanged() throws {
        let now = try release.date
        for line in try release.table("replication.txt") {
            let bytes = Array(try #require(Data(base64Encoded: line[1])))
            let encoded =
                switch line[0] {
                case "hosted/go": PublishedVersion.encode(try PublishedVersion.parse(bytes))
                case "hosted/oci/site": try ReplicationIndex(parsing: bytes).bytes
                default: try ReplicationList(parsing: bytes, now: now).bytes
                }
            #expect(encoded == bytes, "\(line[0])")
        }
    }

    @Test(arguments: [false, true])
    func deliversQueuedPushesInOrderWithTheirLogins(isIndexLost: Bool) async throws {
        let queued = try release.table("data/first.queued.txt").map {
            RecordingRegistry.Push(
                user: $0[0], repository: $0[1], tag: $0[2], manifest: $0[3],
                blobs: Set($0[4].components(separatedBy: " ")))
        }
        let site = try await ReleasedSite(release, "first")
        if isIndexLost { try site.deleteIndex() }
        let (offline, offlineURL) = try await site.node.start()
        try await waitForQueue(at: offlineURL, toHave: queued.count)
        try await ReleasedSite.stop(offline)

        let clientPassword = "sample registry account"
        let nodePassword = try release.read("etc/registry.password").trimmingCharacters(in: .newlines)
        let registry = RecordingRegistry(passwords: ["edge": nodePassword, "bob": clientPassword])
        let server = try await ScriptedNode { .now(registry.respond(to: $0)) }
        try site.configure { $0.replacing("http://127.48.88.3:5001", with: server.url) }
        let (online, url) = try await site.node.start()
        try await ReleasedSite.waitFor("pushes are not delivered") {
            let delivered = registry.pushes
            return queued.filter { !delivered.contains($0) }.map { "\($0)" }
        }
        try await waitForQueue(at: url, toHave: 0)
        try await ReleasedSite.waitFor("the client's password is still stored") {
            let logins = FileManager.default.contents(atPath: site.node.data + "/push-logins.json") ?? Data()
            return String(decoding: logins, as: UTF8.self).contains(clientPassword)
                ? ["push-logins.json"] : []
        }
        try await ReleasedSite.stop(online)
        await server.stop()
        #expect(
            Dictionary(grouping: registry.pushes, by: \.repository)
                == Dictionary(grouping: queued, by: \.repository))
    }

    @Test func readsAndShowsTrafficHistory() async throws {
        let site = try await ReleasedSite(release, "first")
        let history = TrafficHistory(path: site.node.data + "/history")
        let written = Int64(try release.date.timeIntervalSince1970)
        let day = try #require(history.spans(1, of: 86_400, now: written).first)
        #expect([day.served, day.line, day.answers, day.hits, day.stored] == [83_329, 1544, 62, 59, 60_864])

        let (process, url) = try await site.node.start()
        #expect(try await ReleasedSite.body(url + "/").contains(">\(day.answers) responses"))
        try await ReleasedSite.stop(process)
    }

    private func expectListsAndDeletions(of data: String, in site: ReleasedSite, at url: String) async throws
    {
        #expect(try await site.found(try release.deleted(data), at: url) == [])
        let json = Data(try release.read("data/\(data).lists.json").utf8)
        for (path, list) in try #require(try JSONSerialization.jsonObject(with: json) as? [String: Any]) {
            let today = try JSONLeaves(Data(try await ReleasedSite.body(url + path).utf8))
            #expect(today == JSONLeaves(object: list), "\(path)")
        }
    }

    private func waitForQueue(at url: String, toHave count: Int) async throws {
        try await ReleasedSite.waitFor("the queue does not have \(count) pushes") {
            let pushes = try await status(url).registries.compactMap(\.pushes)
            let isExpected =
                pushes.reduce(0) { $0 + $1.waiting } == count && pushes.allSatisfy { $0.refused == 0 }
            return isExpected ? [] : ["\(pushes)"]
        }
    }

    private func status(_ url: String) async throws -> NodeStatus {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let json = try await ReleasedSite.body(url + "/api/v1/status")
        return try decoder.decode(NodeStatusReport.self, from: Data(json.utf8)).node
    }
}
