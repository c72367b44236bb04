import ChunkStore
import Foundation
import HostedLog
import Hosting
import PeerExchange
import PullThrough
import Routing
import ServerTesting
import Support
import Testing

@testable import ProxyTestSupport
@testable import Replication

@Suite("Replicas of hosted images")
struct ReplicatedRegistryTests {
    private func nodes(
        _ count: Int, capacities: [Int: Int64] = [:],
        _ change: @escaping (inout HostedRegistry) throws -> Void = { _ in },
        _ body: (PeerMesh, [HostedFront]) async throws -> Void
    ) async throws {
        let mesh = PeerMesh()
        func serve(_ fronts: [HostedFront]) async throws {
            guard fronts.count < count else {
                try await compare(fronts)
                return try await body(mesh, fronts)
            }
            let node = fronts.count + 1
            mesh.change(node) { $0.roles = [.private] }
            func copied(_ registry: inout HostedRegistry) throws {
                registry.replicas = 2
                try change(&registry)
            }
            try await HostedFront.serving(as: node, on: mesh, capacity: capacities[node] ?? 0, copied) {
                try await serve(fronts + [$0])
            }
        }
        try await serve([])
    }

    private func compare(_ fronts: [HostedFront]) async throws {
        for front in fronts + fronts { await front.front.node.hosting.content.replicateNow() }
    }

    private func missing(_ front: HostedFront) -> Int? {
        let health = front.front.node.hosting.content.health()
        return health.isKnown ? health.shortBlobs["site"] ?? 0 : nil
    }

    @Test func replicatesToReconnectedOrReplacementNode() async throws {
        let image = TestImage("copied", layerSizes: [3000, 200_000])
        try await nodes(3) { mesh, fronts in
            for node in [2, 3] { mesh.change(node) { $0.isStopped = true } }
            let pushed = try await fronts[0].push(image, to: "team/app", "1")
            #expect(pushed.status == 201 && pushed.headers["warning"]?.contains("under-replicated") == true)
            #expect(missing(fronts[0]) == 3)

            mesh.change(2) { $0.isStopped = false }
            try await compare([fronts[1], fronts[0]])
            #expect(missing(fronts[0]) == 0)

            for node in [1, 3] { mesh.change(node) { $0.isStopped = node == 1 } }
            try await compare([fronts[2], fronts[1]])
            #expect(missing(fronts[1]) == 0)
            mesh.change(2) { $0.isStopped = true }
            let manifest = try await fronts[2].ask("GET", "team/app/manifests/1")
            let layer = try await fronts[2].ask("GET", "team/app/blobs/\(image.layerDigest(1))")
            #expect(manifest.body == image.manifest && layer.body == image.layers[1])
        }
    }

    @Test func nodeWithoutReplicaServesTagsAndCountsImages() async throws {
        let image = TestImage("elsewhere", layerSizes: [200_000])
        try await nodes(3) { mesh, fronts in
            try await fronts[0].push(image, to: "app", "1")
            try await compare(fronts)
            for front in fronts {
                let head = try await front.ask("HEAD", "app/blobs/\(image.layerDigest())")
                #expect(head.status == 200 && head.headers["content-length"] == "200000")
                let tagged = try await front.put(image, to: "app", "2")
                #expect(tagged.status == 201)
                let layer = try await front.ask("GET", "app/blobs/\(image.layerDigest())")
                #expect(layer.body == image.layers[0])
            }
        }
        func limited(_ registry: inout HostedRegistry) { registry.quota = 250_000 }
        try await nodes(3, limited) { mesh, fronts in
            try await fronts[0].push(image, to: "app", "1")
            try await compare(fronts)
            for front in fronts {
                let refused = try await front.push(TestModule.noise(100_000), to: "app")
                #expect(refused.status == 403)
            }
        }
    }

    private func holders(of digest: Digest, among fronts: [HostedFront]) async throws -> [Bool] {
        var holders: [Bool] = []
        for front in fronts { holders.append(try await front.front.node.store.holding(digest) != nil) }
        return holders
    }

    @Test func replicatesBeforeAcknowledgingPush() async throws {
        let image = TestImage("acknowledged", layerSizes: [200_000])
        try await nodes(3) { _, fronts in
            let pushed = try await fronts[0].push(image, to: "app", "1")
            #expect(pushed.status == 201 && pushed.headers["warning"] == nil)
            #expect(try await holders(of: image.layerDigest(), among: fronts).count { $0 } == 2)
            #expect(missing(fronts[0]) == 0)
            for front in fronts {
                #expect(try await front.ask("GET", "app/manifests/1").body == image.manifest)
            }
        }
    }

    @Test(arguments: [2, 3])
    func replicatesToNextNodeWhenOneIsFull(full: Int) async throws {
        let image = TestImage("large", layerSizes: [1_500_000])
        try await nodes(3, capacities: [full: 1 << 20]) { _, fronts in
            let pushed = try await fronts[0].push(image, to: "app", "1")
            #expect(pushed.status == 201 && pushed.headers["warning"] == nil)
            #expect(
                try await holders(of: image.layerDigest(), among: fronts) == [true, full != 2, full != 3])
        }
    }

    @Test func failsPushWhenNoPeerHasSpace() async throws {
        try await nodes(2, capacities: [2: 1 << 20]) { _, fronts in
            let pushed = try await fronts[0].push(TestImage("large", layerSizes: [1_500_000]), to: "app", "1")
            #expect(
                pushed.status == 507
                    && String(decoding: pushed.body, as: UTF8.self).contains("node 2 has no space"))
            for front in fronts { #expect(try await front.ask("GET", "app/manifests/1").status == 404) }
        }
    }

    @Test func requireReplicasRejectsPushUntilPeerIsReachable() async throws {
        let image = TestImage("required")
        func strict(_ registry: inout HostedRegistry) { registry.requiresReplicas = true }
        try await nodes(2, strict) { mesh, fronts in
            mesh.change(2) { $0.isStopped = true }
            let refused = try await fronts[0].push(image, to: "app", "1")
            #expect(refused.status == 503)
            #expect(try await fronts[0].ask("GET", "app/manifests/1").status == 404)
            mesh.change(2) { $0.isStopped = false }
            #expect(try await fronts[0].push(image, to: "app", "1").status == 201)
        }
    }

    @Test func concurrentImmutableTagPushesHaveOneWinner() async throws {
        let images = [TestImage("left"), TestImage("right")]
        func immutable(_ registry: inout HostedRegistry) { registry.immutableTags = [TextPattern("v*")] }
        try await nodes(3, immutable) { _, fronts in
            for (front, image) in zip(fronts, images) {
                try await front.push(image, to: "app", "\(image.digest)")
            }
            for tag in (1...10).map({ "v\($0)" }) {
                async let left = fronts[0].put(images[0], to: "app", tag)
                async let right = fronts[1].put(images[1], to: "app", tag)
                let statuses = try await [left.status, right.status]
                #expect(statuses.sorted() == [201, 409])
                let winner = images[statuses[0] == 201 ? 0 : 1]
                for front in fronts {
                    #expect(try await front.ask("GET", "app/manifests/\(tag)").body == winner.manifest)
                }
            }
        }
    }

    @Test(arguments: [0, 1])
    func partitionedTagAndDeleteLeaveNoDanglingTag(later: Int) async throws {
        let image = TestImage("contested")
        try await nodes(2) { mesh, fronts in
            try await fronts[0].push(image, to: "app", "1")
            mesh.change(2) { $0.isStopped = true }
            fronts[later].front.node.clock.advance(seconds: 60)
            #expect(try await fronts[0].put(image, to: "app", "prod").status == 201)
            let deleted = try await fronts[1].ask("DELETE", "app/manifests/\(image.digest)")
            #expect(deleted.status == 202 && deleted.headers["warning"]?.contains("under-replicated") == true)
            try await fronts[1].front.node.hosting.collect()
            mesh.change(2) { $0.isStopped = false }
            try await compare(fronts)
            for front in fronts {
                for path in ["manifests/prod", "manifests/\(image.digest)"] {
                    #expect(
                        try await front.ask("GET", "app/\(path)").status == (later == 0 ? 200 : 404),
                        "\(path)")
                }
                #expect(try await front.ask("GET", "app/manifests/1").status == 404)
                if later == 0 {
                    #expect(try await front.ask("GET", "app/blobs/\(image.layerDigest())").status == 200)
                }
            }
        }
    }

    @Test func deletionPropagatesAndLaterPushSurvives() async throws {
        let images = [TestImage("first"), TestImage("second")]
        try await nodes(2) { _, fronts in
            try await fronts[0].push(images[0], to: "app", "1")
            try await compare(fronts)
            // Its clock is behind: what it does counts all the same.
            fronts[0].front.node.clock.advance(seconds: 3600)
            try await fronts[0].push(images[1], to: "app", "1")
            try await compare(fronts)
            let deleted = try await fronts[1].ask("DELETE", "app/manifests/\(images[1].digest)")
            #expect(deleted.status == 202)
            try await compare(fronts)
            for front in fronts {
                let gone = try await front.ask("GET", "app/manifests/1")
                #expect(gone.status == 404)
            }
            let pushed = try await fronts[1].push(images[0], to: "app", "1")
            #expect(pushed.status == 201)
            try await compare(fronts)
            for front in fronts {
                let again = try await front.ask("GET", "app/manifests/1")
                #expect(again.body == images[0].manifest)
            }
        }
    }

    @Test(arguments: [false, true])
    func conflictingTagsConvergeAfterPartitionKeepingBothManifests(isFixed: Bool) async throws {
        let images = [TestImage("left"), TestImage("right")]
        func fixed(_ registry: inout HostedRegistry) {
            registry.immutableTags = isFixed ? [TextPattern("*")] : []
        }
        try await nodes(2, fixed) { mesh, fronts in
            mesh.change(2) { $0.isStopped = true }
            try await fronts[0].push(images[0], to: "app", "1")
            fronts[1].front.node.clock.advance(seconds: 10)
            try await fronts[1].push(images[1], to: "app", "1")
            mesh.change(2) { $0.isStopped = false }
            try await compare(fronts)
            let (stays, goes) = isFixed ? (images[0], images[1]) : (images[1], images[0])
            for front in fronts {
                let tag = try await front.ask("GET", "app/manifests/1")
                #expect(tag.body == stays.manifest)
                let other = try await front.ask("GET", "app/manifests/\(goes.digest)")
                #expect(other.body == goes.manifest)
                let told = front.front.node.audit.events.filter {
                    $0.reason == "pushed to two nodes: \(goes.digest) was superseded"
                }
                #expect(told.count == 1)
            }
        }
    }

    @Test(arguments: [(Int64(1) << 49, ":1", true), (.max, ":1", false), (1 << 49, "/app:1", false)])
    func appliesOnlyValidDeletionsFromLegacyList(time: Int64, name: String, isValid: Bool) async throws {
        let image = TestImage("stays")
        try await nodes(2) { mesh, fronts in
            mesh.change(2) { $0.isLegacy = true }
            try await fronts[0].push(image, to: "app", "1")
            try await fronts[0].push(image, to: "app/app", "1")
            var list = WireWriter(capacity: 100)
            list.write(UInt8(1))
            list.writeNumber(0)
            list.writeNumber(1)
            list.write(UInt8(1))
            list.write(time)
            list.writeText(name)
            var index = WireWriter(capacity: 100)
            index.write(UInt8(1))
            index.writeNumber(1)
            index.writeText("app")
            Digest(of: list.bytes).write(to: &index)
            let now = StoreClock.system.now
            for (name, bytes) in [("hosted/oci/site", index.bytes), ("hosted/oci/site/app", list.bytes)] {
                let reference = Reference(
                    name: try ReferenceName(name), digest: Digest(of: bytes), size: Int64(bytes.count),
                    learned: now, checked: now, origin: .imported, verified: .notApplicable,
                    access: .private)
                try await fronts[1].front.node.coordinator.store.put(bytes, references: [reference])
            }
            try await compare([fronts[0]])
            for path in ["app/manifests/1", "app/app/manifests/1"] {
                let tag = try await fronts[0].ask("GET", path)
                #expect(tag.status == (isValid && path == "app/manifests/1" ? 404 : 200), "\(path)")
            }
        }
    }

    @Test func accessingManifestAsBlobLeavesReplicasUnchanged() async throws {
        let image = TestImage("fresh")
        try await nodes(3) { mesh, fronts in
            for node in [2, 3] { mesh.change(node) { $0.isStopped = true } }
            try await fronts[0].push(image, to: "app", "1")
            for node in [2, 3] { mesh.change(node) { $0.isStopped = false } }
            for front in fronts.dropFirst() { front.front.node.clock.advance(seconds: 60) }
            let read = try await fronts[1].ask("GET", "app/blobs/\(image.digest)")
            let uploaded = try await fronts[2].push(image.manifest, to: "app")
            #expect(read.status == 404 && uploaded.status == 201)
            try await compare(fronts + fronts)
            for front in fronts {
                let manifest = try await front.ask("GET", "app/manifests/\(image.digest)")
                #expect(manifest.body == image.manifest)
            }
        }
    }

    @Test func replicationDoesNotRestoreDeletedLayer() async throws {
        let image = TestImage("read", layerSizes: [3000, 4000])
        try await nodes(3) { _, fronts in
            try await fronts[0].push(image, to: "app", "1")
            #expect(try await fronts[1].ask("DELETE", "app/blobs/\(image.layerDigest(1))").status == 202)
            try await compare(fronts)
            for front in fronts {
                #expect(try await front.ask("GET", "app/blobs/\(image.layerDigest(1))").status == 404)
            }
            try await fronts[2].push(image.layers[1], to: "app")
            for front in fronts {
                #expect(try await front.ask("GET", "app/blobs/\(image.layerDigest(1))").status == 200)
            }
        }
    }

    @Test func listsReferrerWhenRecordArrivesBeforeManifest() async throws {
        let image = TestImage("signed", layerSizes: [3000])
        let signature = TestImage("signature", artifactType: "application/x.signature", subject: image)
        try await nodes(2) { mesh, fronts in
            mesh.change(2) { $0.isStopped = true }
            try await fronts[0].push(signature, to: "app", "signature")
            let stores = fronts.map(\.front.node.hosting.content.hosted)
            // A bucket delivers records without their manifests.
            let record = stores[0].read { $0.record(.manifest(repository: "site/app", signature.digest)) }
            await stores[1].merge([try #require(record)])

            mesh.change(2) { $0.isStopped = false }
            try await compare([fronts[1]])
            let referrers = try await fronts[1].ask("GET", "app/referrers/\(image.digest)")
            #expect(String(decoding: referrers.body, as: UTF8.self).contains("\(signature.digest)"))
        }
    }

    @Test(arguments: [false, true])
    func indexesTagWhenRecordsArriveBeforeManifest(isExport: Bool) async throws {
        let image = TestImage("late", layerSizes: [3000])
        try await nodes(2) { mesh, fronts in
            mesh.change(2) { $0.isStopped = true }
            try await fronts[0].push(image, to: "app", "1")
            let (source, late) = (fronts[0].front.node.hosting.content, fronts[1].front.node.hosting.content)
            await late.hosted.merge(source.hosted.read { Array($0.records) })
            let tag = try ReferenceName("oci/site/app:1")
            #expect(try await late.store.reference(tag) == nil)

            if isExport {
                // A concurrent read of another peer's log has stored the manifest, without references.
                let object = try #require(try await source.store.object(image.digest))
                let bytes = try await object.wholeBytes(atMost: 1 << 20)
                try await late.store.keep(bytes, expecting: image.digest, references: [], sync: false)
                await late.fetchParts(ofManifest: image.digest, in: .repository("site/app"))
            } else {
                mesh.change(2) { $0.isStopped = false }
                await late.replicator.syncAll()
            }
            #expect(try await late.store.reference(tag)?.digest == image.digest)
        }
    }

    @Test func replicatesOnlyToNodesAllowedPrivateContent() async throws {
        let image = TestImage("private", layerSizes: [3000])
        try await nodes(2) { mesh, fronts in
            mesh.change(2) { $0.roles = [] }
            try await fronts[0].push(image, to: "app", "1")
            try await compare(fronts)
            for path in ["manifests/1", "manifests/\(image.digest)", "blobs/\(image.layerDigest())"] {
                let answer = try await fronts[1].ask("GET", "app/\(path)")
                #expect(answer.status == 404, "\(path)")
            }
        }
    }
}
