import ChunkStore
import FleetModel
import OCI
import RegistryCore
import Support

extension ImagePlatforms {
    private static let configurationLimit: Int64 = 1 << 20

    /// Reads the indexes, and the configurations of the images that have none.
    init(of content: Rollout.Content?, in store: ChunkStore) async {
        self.init()
        for image in content?.images ?? [] {
            guard let digest = image.reference?.digest else { continue }
            guard let entries = await StoreUse.unrecorded({ try? await Self.entries(of: digest, in: store) })
            else {
                unknown.insert(image.repository)
                continue
            }
            if !entries.isEmpty { manifests[image.repository, default: []] += entries }
        }
    }

    /// Returns nil if the image's platforms are unknown, as on a node that is no replica.
    private static func entries(of digest: Digest, in store: ChunkStore) async throws -> [Descriptor]? {
        guard let manifest = try await store.parsedManifest(digest) else { return nil }
        guard var configuration = manifest.config else {
            let images = manifest.manifests.filter { $0.attestedDigest == nil }
            return images.allSatisfy { $0.platform != nil } ? images : nil
        }
        guard configuration.size <= configurationLimit,
            let object = try await store.peekObject(configuration.digest)
        else { return nil }
        configuration.platform = Platform(
            configuration: try await object.wholeBytes(atMost: configurationLimit))
        return configuration.platform.flatMap(ClientPlatforms.name) == nil ? [] : [configuration]
    }
}
