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

/// One platform of an image that a client has pulled.
package struct PulledImage: Sendable, Equatable {
    /// BuildKit makes one attestation for each platform.
    static let attestationLimit = 4

    package let repository: Repository
    package let manifest: Digest
    /// The manifests of BuildKit's attestations, as the index lists them for the platform.
    package var attestations: [Digest] = []
    package var rights: PullRights

    init(_ repository: Repository, manifest: Digest, rights: PullRights) {
        self.repository = repository
        self.manifest = manifest
        self.rights = rights
    }

    var reference: ImageReference { ImageReference(repository, tag: nil, digest: manifest) }
}
