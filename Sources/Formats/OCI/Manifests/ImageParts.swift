import Support

/// The parts that a client with an empty cache needs for one platform of an image, or for an artifact. Every command
/// that calls an image whole takes them from `list` (docs/reference/copies.md, "Offline states").
package struct ImageParts: Sendable {
    package struct Part: Hashable, Sendable {
        package enum Role: Sendable {
            case index, manifest, configuration, layer
            /// A manifest or index that could not be read, so that further parts are unknown.
            case unread
        }

        package let digest: Digest
        package let role: Role
        /// Whether it belongs to a BuildKit attestation, which docker 29 demands and other clients skip.
        package fileprivate(set) var isAttestation = false
    }

    /// Nil unless an index names it.
    package fileprivate(set) var platform: Platform?
    /// Each manifest precedes what it lists.
    package fileprivate(set) var parts: [Part]

    /// Lists the parts of each platform of an index. A single manifest has one list, and so has an index without
    /// platforms, of which a client may need every entry. The result is never empty.
    /// - Parameter outline: returns nil for a manifest that is not at hand.
    package static func list(of root: Digest, outline: (Digest) throws -> ManifestOutline?) rethrows
        -> [ImageParts]
    {
        var walk = Walk()
        return try walk.lists(of: root, depth: 0, outline)
    }

    /// Like `list(of:outline:)`, for manifests that take time to get. It loads each at most once, and an attestation
    /// only after its platform's manifest.
    package static func load(_ root: Digest, outline: (Digest) async -> ManifestOutline?) async
        -> [ImageParts]
    {
        var outlines: [Digest: ManifestOutline] = [:]
        var tried: Set<Digest> = []
        while true {
            let lists = list(of: root) { outlines[$0] }
            let unread = lists.flatMap { list in
                let own = list.digests(.unread)
                return own.isEmpty ? list.parts.filter { $0.role == .unread }.map(\.digest) : own
            }
            let next = unread.filter {
                tried.count < ImageGraph.Limits.manifests && tried.insert($0).inserted
            }
            guard !next.isEmpty else { return lists }
            for digest in next { outlines[digest] = await outline(digest) }
        }
    }

    /// Returns the parts with a role, apart from those of attestations.
    package func digests(_ role: Part.Role) -> [Digest] {
        parts.filter { $0.role == role && !$0.isAttestation }.map(\.digest)
    }

    /// The manifests of the attestations.
    package var attestations: [Digest] {
        parts.filter { $0.isAttestation && [.manifest, .unread].contains($0.role) }.map(\.digest)
    }

    /// Returns whether every client can pull it.
    package func isWhole(having has: (Part) throws -> Bool) rethrows -> Bool {
        try parts.allSatisfy { try $0.role != .unread && has($0) }
    }

    /// Returns whether the clients that skip attestations can pull it.
    package func isRunnable(having has: (Part) throws -> Bool) rethrows -> Bool {
        try parts.allSatisfy { try $0.isAttestation || $0.role != .unread && has($0) }
    }
}

extension [ImageParts] {
    /// Returns the platforms that clients have pulled or begun to pull, as opposed to looked at. A layer that several
    /// platforms share does not tell which was pulled, and another image may have brought a base layer.
    package func pulled(having has: (ImageParts.Part) throws -> Bool) rethrows -> [ImageParts] {
        var users: [Digest: Int] = [:]
        for list in self {
            for layer in Set(list.digests(.layer)) { users[layer, default: 0] += 1 }
        }
        return try filter { list in
            if try list.isRunnable(having: has) { return true }
            let own = list.parts.filter { !$0.isAttestation }
            let layers = try own.filter { try $0.role == .layer && users[$0.digest] == 1 && has($0) }
            if layers.isEmpty { return false }
            return try layers.last == own.last || own.contains { try $0.role == .configuration && has($0) }
        }
    }

    /// Returns whether some platform was pulled, and each pulled one is whole.
    package func isWhole(having has: (ImageParts.Part) throws -> Bool) rethrows -> Bool {
        let pulled = try pulled(having: has)
        return try !pulled.isEmpty && pulled.allSatisfy { try $0.isWhole(having: has) }
    }
}

private struct Walk {
    /// BuildKit makes one attestation for each platform.
    private static let attestationLimit = 4

    /// The parts that may still be listed. An index can name the same large manifest for many platforms.
    private var budget = 200_000

    mutating func lists(of digest: Digest, depth: Int, _ outline: (Digest) throws -> ManifestOutline?)
        rethrows -> [ImageParts]
    {
        let unread = [ImageParts(parts: [.init(digest: digest, role: .unread)])]
        guard budget > 0, depth <= ImageGraph.Limits.depth, let manifest = try outline(digest) else {
            return unread
        }
        budget -= 1 + manifest.entries.count + manifest.layers.count
        var seen: Set<ManifestOutline.Entry> = []
        let entries = manifest.entries.filter { seen.insert($0).inserted }
        let attestations = Dictionary(grouping: entries, by: \.attested)
        var own = [ImageParts.Part(digest: digest, role: attestations[nil] == nil ? .manifest : .index)]
        if let blob = manifest.configuration { own.append(.init(digest: blob, role: .configuration)) }
        own += manifest.layers.map { .init(digest: $0, role: .layer) }

        var platforms: [ImageParts] = []
        var artifact = own
        for entry in attestations[nil] ?? [] {
            var attested: [ImageParts.Part] = []
            for attestation in attestations[entry.digest, default: []].prefix(Self.attestationLimit) {
                attested += try lists(of: attestation.digest, depth: depth + 1, outline).flatMap(\.parts)
            }
            for index in attested.indices { attested[index].isAttestation = true }
            for list in try lists(of: entry.digest, depth: depth + 1, outline) {
                guard let platform = list.platform ?? entry.platform, !platform.isUnknown else {
                    artifact += list.parts + attested
                    continue
                }
                budget -= own.count + attested.count
                let parts = budget > 0 ? own + list.parts + attested : unread[0].parts
                platforms.append(ImageParts(platform: platform, parts: parts))
            }
        }
        // A client that finds its platform ignores the entries without one.
        return platforms.isEmpty ? [ImageParts(parts: artifact)] : platforms
    }
}
