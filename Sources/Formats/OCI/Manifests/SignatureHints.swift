import Support

// Annotations and artifact types are not signed. They only say where a signature is worth looking for.

extension Annotations {
    /// The predicate type with which cosign 3 labels a bundle.
    fileprivate var predicateType: String? { self["dev.sigstore.bundle.predicateType"] }

    /// Whether they label a bundle as something other than an image's signature.
    package var declareAttestation: Bool {
        predicateType.map { $0 != "https://sigstore.dev/cosign/sign/v1" } ?? false
    }
}

extension MediaType {
    fileprivate static func isOfCosign(_ type: String) -> Bool {
        type.hasPrefix("application/vnd.dev.sigstore.") || type.hasPrefix("application/vnd.dev.cosign.")
    }
}

extension Manifest {
    package var mayBeSignature: Bool {
        !annotations.declareAttestation && layers.contains { MediaType.isOfCosign($0.mediaType) }
    }
}

extension [Descriptor] {
    /// The referrers that may be signatures, the most likely first. Some registries list neither annotations nor the
    /// right artifact type, so only declared attestations are left out.
    package var possibleSignatures: [Digest] {
        var ranks: [[Digest]] = [[], [], []]
        for entry in self where !entry.annotations.declareAttestation {
            let isOfCosign = MediaType.isOfCosign(entry.artifactType ?? "")
            ranks[entry.annotations.predicateType != nil ? 0 : isOfCosign ? 1 : 2].append(entry.digest)
        }
        return ranks.flatMap { $0 }
    }
}
