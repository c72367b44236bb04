import ChunkStore
import OCI
import Support

import struct FoundationEssentials.Date

/// A manifest that was pushed to this node for an upstream registry and is not delivered yet
/// (docs/hosting/hosting.md). Every push that was answered with 201 has one reference in the store, and the
/// names sort in order of arrival.
package struct PendingPush: Hashable, Sendable {
    package static let prefix = "oci-push/"
    /// The prefix of the references that retain the blobs of such manifests, which may have no other
    /// reference.
    package static let blobPrefix = "oci-push-blob/"

    /// `oci-push/<time>/<repository>:<tag>`
    package let name: ReferenceName
    package let repository: Repository
    package let reference: ManifestReference
    package let digest: Digest
    package let type: String
    /// The `PushCredentialStore` key of the credentials for delivery, or nil for the node's own credentials.
    package let login: String?
    package let pushed: Date

    package init?(_ stored: Reference) {
        let rest = stored.name.text.dropFirst(Self.prefix.count)
        guard stored.name.text.hasPrefix(Self.prefix), let slash = rest.firstIndex(of: "/") else {
            return nil
        }
        let location = "\(Repository.prefix)\(rest[rest.index(after: slash)...])"
        guard let found = RepositoryKey(location), let repository = found.value else { return nil }
        let named = location.dropFirst(found.repository.count + 1)
        if found.isTag {
            guard let tag = try? Tag(named) else { return nil }
            reference = .tag(tag)
        } else {
            guard let digest = try? Digest(parsing: named) else { return nil }
            reference = .digest(digest)
        }
        (name, self.repository, digest) = (stored.name, repository, stored.digest)
        (type, login, pushed) = (stored.contentType ?? MediaType.manifest, stored.validator, stored.learned)
    }

    /// - Parameter number: a number greater than that of every earlier push.
    package static func reference(
        _ number: Int64, _ repository: Repository, _ reference: ManifestReference, to digest: Digest,
        size: Int64, type: String, login: String?, at now: Date
    ) -> Reference? {
        let digits = number.zeroPadded(to: 16)
        let rest = repository.referenceName(of: reference).text.dropFirst(Repository.prefix.count)
        return (try? ReferenceName("\(prefix)\(digits)/\(rest)")).map {
            Reference(
                name: $0, digest: digest, size: size, learned: now, checked: now, origin: .imported,
                validator: login, contentType: type, verified: .verified, access: .private)
        }
    }

    /// The position in the order of arrival, as passed to `reference`.
    package var number: Int64? { Int64(name.text.dropFirst(Self.prefix.count).prefix { $0 != "/" }) }

    /// The name of the tag or digest that was pushed.
    package var target: ReferenceName { repository.referenceName(of: reference) }

    /// Returns whether this is a later push of the same tag.
    package func overtakes(_ other: PendingPush) -> Bool {
        repository == other.repository && reference == other.reference && name.text > other.name.text
    }

    package var description: String {
        String(target.text.dropFirst(Repository.prefix.count))
    }
}

extension Repository {
    /// Returns the name that retains a blob until the manifests that list it are delivered.
    package func pushName(of digest: Digest) -> ReferenceName? {
        try? ReferenceName("\(PendingPush.blobPrefix)\(self)@\(digest)")
    }
}
