import Support

/// A repository of a registry under its canonical name. Callers resolve aliases, apply rewrite rules and add
/// `library/` before creating one.
public struct Repository: Hashable, Sendable, CustomStringConvertible {
    public let registry: RegistryHost
    public let name: RepositoryName

    /// - Throws: `RegistryNameError.tooLong` if the two together exceed 255 bytes.
    public init(_ registry: RegistryHost, _ name: RepositoryName) throws(RegistryNameError) {
        let count = registry.text.utf8.count + 1 + name.text.utf8.count
        guard count <= RepositoryName.maximumByteCount else { throw .tooLong(count) }
        self.registry = registry
        self.name = name
    }

    /// `docker.io/library/nginx`
    public var description: String { "\(registry)/\(name)" }
}

/// The reference names under which the store keeps a registry's content (Sources/Cache/registry-format.md).
extension Repository {
    /// The prefix of all image references.
    public static let prefix = "oci/"
    /// The prefixes of the names of tag lists and referrer lists.
    package static let (tagsPrefix, referrersPrefix) = ("oci-tags/", "oci-referrers/")
    /// The prefix of the names of all cached referrers.
    package static let subjectsPrefix = "oci-subject/"

    /// `oci/docker.io/library/nginx:1.27`: points at the manifest to which the tag last resolved.
    public func referenceName(of tag: Tag) -> ReferenceName { name("oci/\(self):\(tag)") }

    /// `oci/docker.io/library/nginx@sha256:...`: the repository's link to a cached manifest or blob; its
    /// content type tells which. Nothing is served under a repository without a link.
    public func referenceName(of digest: Digest) -> ReferenceName { name("oci/\(self)@\(digest)") }

    public func referenceName(of reference: ManifestReference) -> ReferenceName {
        switch reference {
        case .tag(let tag): referenceName(of: tag)
        case .digest(let digest): referenceName(of: digest)
        }
    }

    /// `oci-part/docker.io/library/nginx@sha256:...`: points at a cached manifest of this repository that
    /// lists the digest, whether or not the digest's content is cached.
    public func partName(of digest: Digest) -> ReferenceName { name("oci-part/\(self)@\(digest)") }

    /// `oci-former/docker.io/library/nginx:1.27`: points at the last complete image that the tag referred to
    /// before it moved.
    package func previousName(of tag: Tag) -> ReferenceName { name("oci-former/\(self):\(tag)") }

    /// `oci-tags/docker.io/library/nginx`: the tags that upstream listed last.
    public var tagsName: ReferenceName { name("\(Self.tagsPrefix)\(self)") }

    /// `oci-referrers/docker.io/library/nginx@sha256:...`: the referrers that upstream listed last, unfiltered.
    public func referrersName(of digest: Digest) -> ReferenceName {
        name("\(Self.referrersPrefix)\(self)@\(digest)")
    }

    /// `oci-subject/docker.io/library/nginx@<subject>@<digest>`: points at the cached manifest `digest`,
    /// whose subject is `subject`.
    public func subjectName(of digest: Digest, subject: Digest) -> ReferenceName {
        name("\(subjectPrefix(subject))\(digest)")
    }

    /// Returns the prefix of the names of all cached referrers of `subject`.
    public func subjectPrefix(_ subject: Digest) -> String { "\(Self.subjectsPrefix)\(self)@\(subject)@" }

    private func name(_ text: String) -> ReferenceName {
        do {
            return try ReferenceName(text)
        } catch {
            // At most 14 + 255 + 2 * (1 + 135) bytes, none of them a control character.
            preconditionFailure("a repository's names fit the store: \(error)")
        }
    }
}
