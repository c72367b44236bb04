import OCI
import Support
import Testing

@testable import FleetPack
@testable import NodeTestSupport

struct PackFormatTests {
    private func fixture(_ name: String) throws -> [UInt8] { try corpusFile("../Data/releases/pack/\(name)") }

    private func frames(in parts: [ArraySlice<UInt8>]) throws -> [PackFrame] {
        var parser = PackParser()
        var frames: [PackFrame] = []
        for part in parts {
            parser.append(part)
            while let frame = try parser.next() { frames.append(frame) }
        }
        return frames
    }

    private func entries(of name: String) throws -> [PackEntry] {
        try frames(in: [fixture(name)[...]]).compactMap {
            if case .entry(let entry) = $0 { entry } else { nil }
        }
    }

    @Test func theReleasedImagePackIsRead() throws {
        let request = try PackRequest(parsing: fixture("images.request"))
        #expect(try request.encoded == fixture("images.request"))
        #expect(request.rollout == "till")
        guard case .images(let images) = request.items else { throw WireError.malformed("not for images") }
        #expect(images.needs == [.manifestsAndAttachments, .newAttachments, .manifestsAndAttachments])
        #expect(images.storedAttachments.count == 1)
        let entries = try entries(of: "images.response")
        #expect(Set(entries.map(\.resource.image)) == [0, 2])
        #expect(entries.count { $0.kind == .notFound } == 6)
        #expect(entries.count { $0.resource.digest == Digest(of: $0.body) } == 2)
    }

    @Test func theReleasedFilePackIsRead() throws {
        let request = try PackRequest(parsing: fixture("files.request"))
        #expect(try request.encoded == fixture("files.request"))
        guard case .files(let files) = request.items else { throw WireError.malformed("not for files") }
        let entries = try entries(of: "files.response")
        #expect(files.count == 4 && entries.count == 4)
        for file in files {
            let entry = try #require(entries.first { $0.resource == file.resource })
            switch (file.form, entry.kind) {
            case (.whole, .whole): #expect(Digest(of: entry.body) == file.resource.digest)
            case (.metadata, .metadata(let size)): #expect(size > 0 && entry.body.isEmpty)
            case (.delta(let offer), .delta(let digest, let size)):
                #expect(
                    offer.bases.count == 1 && digest == file.resource.digest && entry.body.count < size / 10)
            default: Issue.record("\(file.form) was answered with \(entry.kind)")
            }
        }
    }

    @Test func aPackMayBeCutAtAnyByte() throws {
        let bytes = try fixture("files.response")
        let whole = try frames(in: [bytes[...]])
        #expect(whole.last == .end)
        #expect(whole.flatMap { $0.encoded() } == bytes)
        for cut in bytes.indices {
            let start = try frames(in: [bytes[..<cut]])
            #expect(start.count < whole.count && whole.starts(with: start))
        }
        #expect(try frames(in: bytes.indices.map { bytes[$0...$0] }) == whole)
    }

    @Test func aLongFrameIsRejectedBeforeItArrives() {
        #expect(throws: WireError.self) { try frames(in: [[0, 0, 16, 0]]) }
    }

    @Test func aResumedRequestLeavesOutTheFinishedItems() {
        let files = (0..<3).map { PackRequest.File(resource: .moduleFile($0), form: .whole) }
        var request = PackRequest(rollout: "till", listID: 1, items: .files(files))
        request.remove([1, 7])
        #expect(request.items == .files([files[0], files[2]]))
        request.items = .images(.init(needs: [.attachments, .manifestsAndAttachments]))
        request.remove([0, 7])
        #expect(request.items == .images(.init(needs: [.nothing, .manifestsAndAttachments])))
    }

    @Test func aListIsReadCompressedOrPlain() async throws {
        let compressed = try fixture("list.zst")
        let list = try await CompressedList.decompress(compressed, limit: 4096)
        #expect(list.starts(with: "edgenode-rollout-v1\n".utf8))
        #expect(try await CompressedList.decompress(list, limit: 4096) == list)
        #expect(try await CompressedList.decompress(CompressedList.compress(list), limit: 4096) == list)
        for (bytes, limit) in [(compressed, list.count - 1), (Array(compressed.dropLast()), 4096)] {
            await #expect(throws: WireError.self) { try await CompressedList.decompress(bytes, limit: limit) }
        }
    }

    @Test(arguments: ["images", "files"]) func mutatedInputIsRejectedOrEncodedAgain(kind: String) throws {
        let request = try fixture("\(kind).request")
        let response = try fixture("\(kind).response")
        var mutator = Mutator(seed: 66)
        var accepted = 0
        for _ in 0..<500 {
            if let parsed = try? PackRequest(parsing: mutator.mutated(request)) {
                accepted += 1
                #expect(try PackRequest(parsing: parsed.encoded).encoded == parsed.encoded)
            }
            guard let parsed = try? frames(in: [mutator.mutated(response)[...]]) else { continue }
            #expect(try frames(in: parsed.map { $0.encoded()[...] }).count == parsed.count)
        }
        #expect(accepted > 20)
    }
}
