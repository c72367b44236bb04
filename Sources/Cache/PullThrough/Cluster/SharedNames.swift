import ChunkStore
import Support

/// How a reference name is shared with peers.
package enum SharedName: Equatable, Sendable {
    /// The name always refers to the same content, so peers may request content by it.
    case immutable
    /// Like `immutable`, but the name contains the content's digest, and peers look up the digest.
    case link
    /// The name's target can change. Peers get signed statements about it.
    case mutable
    /// The name is not shared: pins, parts and tree heads of checksum databases.
    case own

    var isImmutable: Bool { self == .immutable || self == .link }
}

/// Describes how a protocol's reference names are shared with peers.
package protocol NameSharing: Sendable {
    /// The common prefix of the protocol's names.
    var prefix: String { get }
    func kind(of name: ReferenceName) -> SharedName
    /// Returns a function that synthesizes the name's content, such as a version list, from cached content.
    /// Returns nil if the content cannot be synthesized.
    func synthesizer(of name: ReferenceName) -> Synthesis?
}

/// Synthesizes a name's content. Returns nil if the cache has nothing to build it from.
package typealias Synthesis =
    @Sendable (ChunkStore, _ includesPrivate: Bool) async throws -> (reference: Reference, bytes: [UInt8])?

extension NameSharing {
    package func synthesizer(of name: ReferenceName) -> Synthesis? { nil }
}

/// The sharing rules of all protocols that the node serves.
package struct SharedNames: Sendable {
    private let protocols: [any NameSharing]

    package init(_ protocols: [any NameSharing]) { self.protocols = protocols }

    var prefixes: [String] { protocols.map(\.prefix) }

    func sharing(_ name: ReferenceName) -> (any NameSharing)? {
        protocols.first { name.text.hasPrefix($0.prefix) }
    }

    package func kind(of name: ReferenceName) -> SharedName { sharing(name)?.kind(of: name) ?? .own }
    func synthesizer(of name: ReferenceName) -> Synthesis? { sharing(name)?.synthesizer(of: name) }

    /// Calls `body` with the references of all protocols, at most `size` at a time.
    /// - Throws: the error of the store or of `body`, or `CancellationError`.
    package func forEachPage(
        in store: ChunkStore, size: Int, _ body: ([Reference]) async throws -> Void
    ) async throws {
        for prefix in prefixes {
            var last = prefix
            while true {
                try Task.checkCancellation()
                let page = try await store.references(prefix: prefix, after: last, limit: size)
                guard let end = page.last else { break }
                try await body(page)
                last = end.name.text
            }
        }
    }
}
