import HostedLog
import OCI
import Support

extension Manifest {
    /// The distinct config and layers that a registry must have. Layers with their own URLs are excluded (OCI
    /// image specification 1.1, "Non-Distributable Layers").
    package var pushedBlobs: [Descriptor] {
        var seen: Set<Digest> = []
        return ((config.map { [$0] } ?? []) + layers).filter { part in
            part.urls.isEmpty && !part.mediaType.contains(".nondistributable.")
                && !part.mediaType.contains(".foreign.") && seen.insert(part.digest).inserted
        }
    }

    /// The distinct digests that may be blobs of the repository: also foreign layers, and the layers that BuildKit's
    /// cache lists in an index.
    package var possibleBlobs: [Digest] {
        var seen: Set<Digest> = []
        let parts =
            (config.map { [$0] } ?? []) + layers + manifests.filter { !MediaType.isManifest($0.mediaType) }
        return parts.map(\.digest).filter { seen.insert($0).inserted }
    }
}

extension ManifestRecord {
    /// - Parameter uploaded: the actual sizes of those `possibleBlobs` that the repository has.
    init(_ manifest: Manifest, size: Int64, mediaType: String, uploaded: [Digest: Int64]) {
        let declared = Dictionary(manifest.pushedBlobs.map { ($0.digest, max(0, min($0.size, 1 << 40))) }) {
            $1
        }
        var seen: Set<Digest> = []
        self.init(
            size: size, mediaType: mediaType, subject: manifest.subject?.digest,
            blobs: manifest.possibleBlobs.compactMap { digest in
                (uploaded[digest] ?? declared[digest]).map { HostedBlob(digest, size: $0) }
            },
            children: manifest.manifests.map(\.digest).filter {
                uploaded[$0] == nil && seen.insert($0).inserted
            })
    }
}
