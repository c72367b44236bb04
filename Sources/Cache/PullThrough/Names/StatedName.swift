import ChunkStore
import Support

/// The protocol-specific part of taking a name's answer from peers. `NameResolver` does the rest.
package protocol StatedName: Sendable {
    var name: ReferenceName { get }

    /// Whether the upstream may give the name other content.
    var isMutable: Bool { get }

    /// Returns whether no statement may change the name, whose present content is `own`.
    func isFixed(at own: Digest?) async throws -> Bool

    /// Whether "not found" responses are persisted for use during an outage.
    var keepsRefusals: Bool { get }

    /// Whether an operator can import the name, which then outranks the upstream's "not found" and its refusal.
    var isImportable: Bool { get }

    /// Whether the name is private regardless of upstream's response.
    var isPrivate: Bool { get }

    /// The maximum size in bytes of content accepted on peers' statements; nil if statements are not used for
    /// this name.
    var statedLimit: Int64? { get }

    /// Returns the name under which peers serve the bytes that a statement refers to.
    func link(to digest: Digest) -> ReferenceName

    /// Returns the content that a statement refers to.
    /// - Parameter file: the bytes from a peer, already verified against the stated digest.
    func content(of statement: Reference, _ file: PeerFile) async -> NamedContent?

    /// Returns whether the content that a peer stated can be used without the upstream.
    /// - Parameter own: the content that it would replace. It need not work where that does not work either.
    func isUsable(_ digest: Digest, statedBy peer: PeerName, insteadOf own: Digest?) async -> Bool
}

extension StatedName {
    package func isFixed(at own: Digest?) async throws -> Bool { false }
    package var keepsRefusals: Bool { false }
    package var isImportable: Bool { false }
    package var isPrivate: Bool { false }
    package var statedLimit: Int64? { nil }
    package func link(to digest: Digest) -> ReferenceName { name }
    package func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? { nil }
    package func isUsable(_ digest: Digest, statedBy peer: PeerName, insteadOf own: Digest?) async -> Bool {
        true
    }
}

/// The sharing rules of a protocol whose names peers resolve for each other.
package protocol StatedNameSharing: NameSharing {
    /// Returns how to store a neighbor's answer for a name without a client's request, or nil if the name is
    /// invalid.
    func copy(of name: ReferenceName, in coordinator: FetchCoordinator) -> (any StatedName)?

    /// Returns an earlier reference that the node serves during an outage in place of `current`.
    func substitute(for current: Reference, in coordinator: FetchCoordinator) async -> Reference?
}

extension StatedNameSharing {
    package func substitute(for current: Reference, in coordinator: FetchCoordinator) async -> Reference? {
        nil
    }
}

extension SharedNames {
    func stated(_ name: ReferenceName) -> (any StatedNameSharing)? { sharing(name) as? any StatedNameSharing }
}

/// A name whose content is stored as it is, under that name alone.
package struct PlainStatedName: StatedName {
    package let name: ReferenceName
    package let isMutable: Bool
    package let keepsRefusals: Bool
    package let statedLimit: Int64?
    private let contentType: String
    private let read: @Sendable ([UInt8]) -> [UInt8]?

    /// - Parameter read: converts a peer's bytes to this node's stored format, or returns nil if they are invalid.
    package init(
        _ name: ReferenceName, isMutable: Bool = true, keepsRefusals: Bool = false, limit: Int64,
        contentType: String, read: @escaping @Sendable ([UInt8]) -> [UInt8]?
    ) {
        (self.name, self.isMutable, self.keepsRefusals) = (name, isMutable, keepsRefusals)
        (statedLimit, self.contentType, self.read) = (limit, contentType, read)
    }

    package func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? {
        guard let bytes = read(file.bytes) else { return nil }
        var reference = statement
        (reference.digest, reference.size) = (Digest(of: bytes), Int64(bytes.count))
        reference.contentType = contentType
        if file.metadata.access == .private { reference.access = .private }
        return NamedContent(bytes, as: reference, from: .peer)
    }
}
