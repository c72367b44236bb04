import HostedLog
import Testing

/// Histories that are too long or too particular for the simulation to find reliably.
@Suite("Reading and compacting a hosted log")
struct LogSuffixTests {
    private let image = Catalog.manifests[0]

    private func publish(_ version: String, at node: inout SimulatedNode, time: Int64) {
        let change = HostedChange(.module(version), .live, .module(Catalog.modules[0]))
        #expect(node.commit([change], time: time, witnesses: 1) != nil)
    }

    private func push(at node: inout SimulatedNode, time: Int64, witnesses: Int = 1) {
        let changes = node.state.pushing(
            image.record, as: image.digest, to: "one/app", tags: [], isImmutable: Catalog.isImmutable)
        #expect(node.commit(changes, time: time, witnesses: witnesses) != nil)
    }

    /// Reads at most `pages` pages of one record each.
    private func read(_ source: inout SimulatedNode, at reader: inout SimulatedNode, pages: Int = 1000) {
        for _ in 0..<pages {
            let cursor = reader.state.cursors["0"] ?? LogCursor()
            let reply = source.suffix(for: 1, wanted: reader.scope, after: cursor, pageSize: 1)
            reader.take(reply, from: 0)
            if !reply.hasMore { break }
        }
    }

    @Test func newPeerPagesThroughCompactedRecords() throws {
        var (source, reader) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        for run in 2...300 {
            publish("corp.example/lib@v1.0.\(run)", at: &source, time: 1)
            try source.restart(from: source.disk, run: UInt64(run))
        }
        try source.compact(forgettingBefore: 0, readByAll: 0)
        read(&source, at: &reader)
        #expect(reader.state.count == 299)
    }

    @Test func sendsSupersededRecordIfLaterChangeIsLost() throws {
        var (source, reader) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        for version in ["a@v1.0.0", "b@v1.0.0"] { publish(version, at: &source, time: 1) }
        let copy = source.disk
        publish("a@v1.0.0", at: &source, time: 2)
        read(&source, at: &reader, pages: 1)
        try source.restart(from: copy, run: 2)
        read(&source, at: &reader)
        #expect(reader.state.module("a@v1.0.0") != nil)
    }

    @Test func rereadsPositionsReusedAfterRestore() throws {
        var (source, reader) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        publish("a@v1.0.0", at: &source, time: 1)
        let copy = source.disk
        publish("b@v1.0.0", at: &source, time: 2)
        read(&source, at: &reader)
        try source.restart(from: copy, run: 2)
        publish("c@v1.0.0", at: &source, time: 3)
        read(&source, at: &reader)
        #expect(reader.state.count == 3)
    }

    @Test(arguments: [true, false])
    func keepsTombstoneWhileItHidesAWrite(hidesTag: Bool) throws {
        var (node, peer) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        let key = HostedKey.manifest(repository: "one/app", image.digest)
        let change =
            hidesTag
            ? HostedChange(.tag(repository: "one/app", "dev"), .live, .tag(image.digest))
            : HostedChange(key, .live, .manifest(image.record))
        _ = peer.commit([change], time: 1, witnesses: 1)
        _ = node.commit(node.state.deleting(key), time: 2, witnesses: 1)
        read(&peer, at: &node)
        publish("a@v1.0.0", at: &node, time: 3)
        try node.compact(forgettingBefore: 100, readByAll: .max)
        #expect(node.state.record(key)?.winner?.presence == .deleted)
    }

    @Test func listsAHiddenTagAsDeletedWithItsManifest() {
        var (node, peer) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        let tag = HostedKey.tag(repository: "one/app", "dev")
        _ = peer.commit([HostedChange(tag, .live, .tag(image.digest))], time: 1, witnesses: 1)
        _ = node.commit(
            node.state.deleting(.manifest(repository: "one/app", image.digest)), time: 9, witnesses: 1)
        read(&peer, at: &node)
        let deleted = DeletedNames(in: node.state) { _ in true }
        #expect(deleted.roots(deletedAfter: 5) == [tag])
        #expect(deleted.roots(deletedAfter: 9).isEmpty)
    }

    @Test func servesBlobPushedAgainAfterOldDeletion() throws {
        var (source, reader) = (SimulatedNode(writer: 1, run: 1), SimulatedNode(writer: 2, run: 1))
        let key = HostedKey.blob(repository: "one/app", image.record.blobs[0].digest)
        #expect(source.commit(source.state.deleting(key), time: 1, witnesses: 1) != nil)
        publish("a@v1.0.0", at: &source, time: 2)
        read(&source, at: &reader)
        try source.compact(forgettingBefore: 100, readByAll: .max)
        push(at: &source, time: 200)
        read(&source, at: &reader)
        #expect(source.state.exists(key) && reader.state.exists(key))
    }

    @Test func dropsOnlyOldTombstonesReadByAllPeers() throws {
        var node = SimulatedNode(writer: 1, run: 1)
        let keys = [HostedKey.manifest(repository: "one/app", image.digest), .module("a@v1.0.0")]
        push(at: &node, time: 1)
        publish("a@v1.0.0", at: &node, time: 1)
        #expect(node.commit(keys.flatMap(node.state.deleting), time: 50, witnesses: 1) != nil)
        publish("b@v1.0.0", at: &node, time: 60)
        try node.compact(forgettingBefore: 50, readByAll: .max)
        try node.compact(forgettingBefore: 100, readByAll: 2)
        #expect(node.state.record(keys[0]) != nil)
        try node.compact(forgettingBefore: 100, readByAll: .max)
        #expect(node.state.record(keys[0]) == nil)
        #expect(node.state.record(keys[1])?.winner?.value.module == Catalog.modules[0])
    }
}
