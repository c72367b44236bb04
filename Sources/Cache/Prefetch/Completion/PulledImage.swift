import OCI
import Support
import Upstream

/// The rights with which a client has pulled. Completion uses the same ones.
package struct PullRights: Sendable, Equatable {
    /// Whether the node's access rules grant the client private content, and so the node's own credentials.
    package var includesPrivate: Bool
    /// The client's own credentials for the registry. They are never saved.
    package var credential: UpstreamCredential?

    package init(includesPrivate: Bool = false, credential: UpstreamCredential? = nil) {
        self.includesPrivate = includesPrivate
        self.credential = credential
    }
}

/// One platform of an image that a client has pulled, or a platform or artifact whose manifest it has requested.
package struct PulledImage: Sendable, Equatable {
    /// Several indexes may list the same manifest, each with an attestation of its own.
    static let attestationLimit = 16

    package let repository: Repository
    package let manifest: Digest
    /// The manifests of BuildKit's attestations, as the indexes list them for the platform, the newest first.
    package var attestations: [Digest] = []
    package var rights: PullRights
    /// False unless the client has pulled it. Only the small parts are fetched then, and only if the zone has all layers.
    package var fetchesLayers = true

    init(_ repository: Repository, manifest: Digest, rights: PullRights) {
        self.repository = repository
        self.manifest = manifest
        self.rights = rights
    }

    var reference: ImageReference { ImageReference(repository, tag: nil, digest: manifest) }

    /// Adds attestations after its own.
    mutating func add(attestations older: [Digest]) {
        let all = attestations + older.filter { !attestations.contains($0) }
        attestations = Array(all.prefix(Self.attestationLimit))
    }
}
