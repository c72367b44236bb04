internal import ChunkStore
package import Support

/// Identifies the content that a node requests from a peer.
package struct ContentRequest: Hashable, Sendable {
    package enum Subject: Hashable, Sendable {
        /// A blob by its digest.
        case blob(Digest)
        /// The content of an immutable name: a module file, or a lookup or tile of the checksum database.
        case reference(ReferenceName)
    }

    /// The members from which the requester accepts the content.
    package enum Supplier: Hashable, Sendable {
        /// The requester can verify the content.
        case anyMember
        /// The requester has no checksum, and relies on a trusted member of its zone.
        /// - isPrivate: the name is private, so public content under it is from an unrelated upstream.
        case trustedNeighbor(isPrivate: Bool)
    }

    package var subject: Subject
    /// The name under which a blob is requested: a repository link or a module file. The peer serves the blob
    /// only under that name and with that name's visibility. Nil requests public content, regardless of its
    /// name.
    package var under: ReferenceName?
    /// It is not sent to peers.
    package var supplier: Supplier

    package init(_ subject: Subject, under: ReferenceName? = nil, from supplier: Supplier = .anyMember) {
        self.subject = subject
        self.under = under
        self.supplier = supplier
    }
}

extension ContentRequest {
    /// Returns whether a response describes the requested blob. Digests of different algorithms cannot be
    /// compared and are accepted.
    func admits(_ found: FindResponse) -> Bool {
        guard case .blob(let wanted) = subject else { return true }
        var named = [found.metadata.digest]
        if case .digest(let digest) = found.transfer { named.append(digest) }
        return named.allSatisfy { $0 == nil || $0?.algorithm != wanted.algorithm || $0 == wanted }
    }

    /// Returns whether the requester may rely on a permitted supplier for the content that it offers.
    func relies(on metadata: ContentMetadata) -> Bool {
        guard case .trustedNeighbor(let isPrivate) = supplier else { return true }
        // The neighbor is still receiving these bytes from a member that may be untrusted.
        if case .peers = metadata.origin, metadata.verified == .unverified { return false }
        return metadata.access == .private || !isPrivate
    }
}

extension ContentRequest: CustomStringConvertible {
    package var description: String {
        switch (subject, under) {
        case (.reference(let name), _): name.text
        case (.blob(let digest), let name?): "\(digest) of \(name)"
        case (.blob(let digest), nil): "\(digest)"
        }
    }
}
