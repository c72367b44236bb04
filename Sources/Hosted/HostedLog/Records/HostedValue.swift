import Support

package struct HostedBlob: Hashable, Sendable {
    package let digest: Digest
    /// In bytes.
    package let size: Int64

    package init(_ digest: Digest, size: Int64) { (self.digest, self.size) = (digest, size) }
}

/// The facts about a manifest that remain known if its bytes are lost.
package struct ManifestRecord: Hashable, Sendable {
    package var size: Int64
    package var mediaType: String
    /// The manifest that this one refers to, as a signature does.
    package var subject: Digest?
    /// The distinct configuration and layers.
    package var blobs: [HostedBlob]
    /// The distinct manifests that an index lists. They need not exist.
    package var children: [Digest]

    package init(
        size: Int64, mediaType: String, subject: Digest? = nil, blobs: [HostedBlob] = [],
        children: [Digest] = []
    ) {
        (self.size, self.mediaType, self.subject) = (size, mediaType, subject)
        (self.blobs, self.children) = (blobs, children)
    }
}

/// The files and checksums of a published module version.
package struct ModuleRecord: Hashable, Sendable {
    package var info: HostedBlob
    package var mod: HostedBlob
    package var zip: HostedBlob
    /// The `h1:` checksum of go.mod.
    package var modSum: String
    /// The `h1:` checksum of the zip's contents.
    package var sum: String

    package init(info: HostedBlob, mod: HostedBlob, zip: HostedBlob, modSum: String, sum: String) {
        (self.info, self.mod, self.zip, self.modSum, self.sum) = (info, mod, zip, modSum, sum)
    }

    package var files: [HostedBlob] { [info, mod, zip] }
}

/// What a key stands for. A deletion keeps the part of the value that later requests need.
package enum HostedValue: Hashable, Sendable {
    case empty
    case tag(Digest)
    indirect case manifest(ManifestRecord)
    indirect case module(ModuleRecord)

    package var target: Digest? { if case .tag(let digest) = self { digest } else { nil } }
    package var manifest: ManifestRecord? { if case .manifest(let record) = self { record } else { nil } }
    package var module: ModuleRecord? { if case .module(let record) = self { record } else { nil } }
    /// The target of a tag, or the platforms of an index.
    package var listedManifests: [Digest] { target.map { [$0] } ?? manifest?.children ?? [] }
}

package enum Presence: UInt8, Sendable {
    case live = 0
    /// Removed as a consequence of another deletion: the tag of a deleted manifest, or a platform of a deleted index.
    /// Any concurrent write overrides this, and a released manifest exists as long as another index lists it.
    case released = 1
    case deleted = 2
}
