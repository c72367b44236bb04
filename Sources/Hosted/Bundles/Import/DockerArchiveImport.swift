import ChunkStore
import OCI
import PullThrough
import Support

import struct FoundationEssentials.Date

/// Imports the `docker save` format of older Docker releases, which has uncompressed layers and no image
/// manifest. A manifest is generated deterministically; its digest differs from the one in the image's
/// original registry.
struct DockerArchiveImport: Sendable {
    private static let layersAtMost = 4096
    private static let layerType = "application/vnd.oci.image.layer.v1.tar"
    private static let configType = "application/vnd.oci.image.config.v1+json"

    let tree: any SourceTree
    let name: String?
    let access: Visibility
    let images: ImageImporter
    let now: Date
    let tally: ImportCounters

    private struct Entry: Decodable {
        var config: String
        var repoTags: [String]?
        var layers: [String]

        enum CodingKeys: String, CodingKey {
            case config = "Config"
            case repoTags = "RepoTags"
            case layers = "Layers"
        }
    }

    /// The part of an image configuration that lists the layers.
    private struct Configuration: Decodable {
        struct RootFS: Decodable {
            var layers: [String]
            enum CodingKeys: String, CodingKey { case layers = "diff_ids" }
        }

        var rootfs: RootFS
    }

    private struct Part: Sendable {
        var descriptor: Descriptor
        var slice: FileSlice
    }

    func run() async throws {
        let tree = tree
        let entries = try await FileBytes.onThread { () throws -> [Entry] in
            let bytes = try tree.bytes("manifest.json", limit: Manifest.limit) ?? []
            do { return try JSONCoding.decode([Entry].self, from: bytes) } catch {
                throw SourceError("manifest.json is not in docker save format: \(error)")
            }
        }
        tally.begin("a docker save archive", total: entries.reduce(0) { $0 + $1.layers.count + 2 })
        let tagCount = entries.reduce(0) { $0 + max(1, $1.repoTags?.count ?? 0) }
        let names = ImportedImageNames(given: name, count: tagCount, registries: images.registries)
        for entry in entries {
            do {
                var tags: [ImageReference] = []
                let repoTags = entry.repoTags ?? []
                for text in repoTags { tags.append(try names.name(full: text, ref: nil, shown: text)) }
                if repoTags.isEmpty { tags.append(try names.name(full: nil, ref: nil, shown: entry.config)) }
                try await importImage(entry, as: tags)
            } catch let refusal as ImageImportError {
                tally.refuse("\(refusal)")
            } catch StoreError.digestMismatch(let expected, let found) {
                tally.refuse(
                    "\(entry.config): layer \(expected) has the digest \(found): the archive is corrupt")
            }
        }
    }

    private func importImage(_ entry: Entry, as tags: [ImageReference]) async throws {
        let (config, layers) = try await FileBytes.onThread { try self.parts(of: entry) }
        let bytes = try Self.manifest(config.descriptor, layers.map(\.descriptor))
        let manifest = Descriptor(
            mediaType: MediaType.manifest, digest: Digest(of: bytes), size: Int64(bytes.count))
        let repositories = tags.reduce(into: [Repository]()) { found, tag in
            if !found.contains(tag.repository) { found.append(tag.repository) }
        }
        for part in layers + [config] {
            try Task.checkCancellation()
            let isCached = try await images.store.holding(part.descriptor.digest) != nil
            try await images.importBlob(
                part.descriptor.digest, from: isCached ? nil : part.slice,
                references: repositories.map {
                    reference($0.referenceName(of: part.descriptor.digest), part.descriptor, MediaType.octets)
                })
            isCached ? tally.cached() : tally.stored(part.descriptor.size)
            tally.finished()
        }
        var references: [Reference] = []
        let children = Set((layers + [config]).map(\.descriptor.digest)).sorted()
        for repository in repositories {
            references.append(
                reference(repository.referenceName(of: manifest.digest), manifest, MediaType.manifest))
            references += children.map {
                reference(repository.partName(of: $0), manifest, MediaType.manifest)
            }
        }
        for tag in tags {
            var mutable = reference(
                tag.repository.referenceName(of: tag.tag ?? .latest), manifest, MediaType.manifest)
            mutable.verified = .notApplicable
            references.append(mutable)
        }
        if try await images.store.holding(manifest.digest) == nil {
            // The generated manifest is not in any file, so store its bytes with the digest link. The other
            // names follow.
            let isHosted = images.hosted?.claims(references[0]) == true
            try await images.store.keep(
                bytes, expecting: manifest.digest, references: isHosted ? [] : [references[0]], sync: true)
            tally.stored(manifest.size)
        } else {
            tally.cached()
        }
        try await images.importBlob(manifest.digest, from: nil, references: references)
        tally.finished()
    }

    /// Returns the configuration and the layers, whose digests come from the configuration. Blocks.
    private func parts(of entry: Entry) throws -> (config: Part, layers: [Part]) {
        guard let bytes = try tree.bytes(entry.config, limit: Manifest.limit),
            let file = try tree.file(entry.config)
        else { throw ImageImportError("the archive is missing \(entry.config)") }
        guard let configuration = try? JSONCoding.decode(Configuration.self, from: bytes),
            configuration.rootfs.layers.count == entry.layers.count,
            entry.layers.count <= Self.layersAtMost
        else {
            throw ImageImportError(
                "\(entry.config) is not a valid image configuration, or its layer count is not \(entry.layers.count)"
            )
        }
        let config = Part(
            descriptor: Descriptor(
                mediaType: Self.configType, digest: Digest(of: bytes), size: Int64(bytes.count)), slice: file)
        let layers = try zip(entry.layers, configuration.rootfs.layers).map { path, stated in
            guard let slice = try tree.file(path) else {
                throw ImageImportError("the archive is missing \(path)")
            }
            guard let digest = try? Digest(parsing: stated) else {
                throw ImageImportError("\(entry.config): invalid digest \(stated.debugDescription)")
            }
            return Part(
                descriptor: Descriptor(mediaType: Self.layerType, digest: digest, size: slice.count),
                slice: slice)
        }
        return (config, layers)
    }

    private struct GeneratedManifest: Encodable {
        struct Pointer: Encodable {
            var digest: String
            var mediaType: String
            var size: Int64

            init(_ descriptor: Descriptor) {
                (digest, mediaType, size) = ("\(descriptor.digest)", descriptor.mediaType, descriptor.size)
            }
        }

        var config: Pointer
        var layers: [Pointer]
        var mediaType = MediaType.manifest
        var schemaVersion = 2
    }

    private static func manifest(_ config: Descriptor, _ layers: [Descriptor]) throws -> [UInt8] {
        try JSONCoding.encode(
            GeneratedManifest(
                config: GeneratedManifest.Pointer(config),
                layers: layers.map { GeneratedManifest.Pointer($0) }))
    }

    private func reference(_ name: ReferenceName, _ target: Descriptor, _ type: String) -> Reference {
        Reference(
            name: name, digest: target.digest, size: target.size, learned: now, checked: now,
            origin: .imported,
            contentType: type, verified: .verified, access: access)
    }
}
