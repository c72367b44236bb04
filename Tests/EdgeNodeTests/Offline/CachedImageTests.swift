import ChunkStore
import OCI
import Support
import Testing

@testable import StatusReport

@Suite("Whether a cached image is complete")
struct CachedImageTests {
    private static let amd64 = #","platform":{"os":"linux","architecture":"amd64"}"#
    private static let arm64 = #","platform":{"os":"linux","architecture":"arm64"}"#
    private static let unknown = #","platform":{"os":"unknown","architecture":"unknown"}"#

    private func entry(_ text: String, _ fields: String = "", type: String = MediaType.manifest) -> String {
        let digest = Digest(.sha256, of: Array(text.utf8))
        return #"{"mediaType":"\#(type)","digest":"\#(digest)","size":\#(text.utf8.count)\#(fields)}"#
    }

    private func manifest(of layer: String) -> String {
        let descriptor = entry(layer, type: MediaType.octets)
        return #"{"schemaVersion":2,"layers":[\#(descriptor)]}"#
    }

    /// Reads an index from a store that has only that index and `cached`.
    private func read(_ entries: [String], cached: [String]) async throws -> CachedImage {
        let node = try await OfflineNode()
        for text in cached { _ = try await node.store.put(Array(text.utf8)) }
        let list = entries.joined(separator: ",")
        let index = #"{"schemaVersion":2,"manifests":[\#(list)]}"#
        let digest = try await node.store.put(Array(index.utf8))
        let image = try await node.store.look { (view: StoreView) throws -> CachedImage in
            var reader = CachedImageReader(view)
            return try reader.image(digest)
        }
        await node.store.close()
        return image
    }

    @Test func anAttestationDoesNotReplaceAPlatform() async throws {
        let image = manifest(of: "layer")
        let attestation = manifest(of: "statement")
        let subject = Digest(.sha256, of: Array(image.utf8))
        let about = #","annotations":{"vnd.docker.reference.digest":"\#(subject)"}"#
        let entries: [String] = [
            entry(image, Self.amd64), entry(manifest(of: "other"), Self.arm64),
            entry(attestation, Self.unknown + about),
        ]

        let withoutManifest = try await read(entries, cached: [attestation, "statement"])
        #expect(!withoutManifest.isWhole)
        let withoutLayer = try await read(entries, cached: [attestation, "statement", image])
        #expect(!withoutLayer.isWhole)
        #expect(withoutLayer.partial == ["linux/amd64"])
        let withoutAttestation = try await read(entries, cached: [image, "layer"])
        #expect(!withoutAttestation.isWhole)
        let onePlatform = try await read(entries, cached: [attestation, "statement", image, "layer"])
        #expect(onePlatform.isWhole)
        #expect(onePlatform.platforms == ["linux/amd64"])
    }

    @Test func anIndexWithoutPlatformsNeedsEveryEntry() async throws {
        let first = manifest(of: "one")
        let second = manifest(of: "two")
        let entries: [String] = [entry(first), entry(second)]

        let withoutManifest = try await read(entries, cached: [first, "one"])
        #expect(!withoutManifest.isWhole)
        let withoutLayer = try await read(entries, cached: [first, "one", second])
        #expect(!withoutLayer.isWhole)
        let all = try await read(entries, cached: [first, "one", second, "two"])
        #expect(all.isWhole)
    }
}
