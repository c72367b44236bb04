import Support

/// The references among some names: from a tag to its manifest, from an index to its platforms, and from a manifest
/// to its signatures.
struct NameLinks {
    private var links: [HostedKey: [HostedKey]] = [:]

    init(_ names: [(HostedKey, HostedValue)]) {
        for (key, value) in names {
            let repository = key.group.description
            links[key, default: []] += value.listedManifests.map { .manifest(repository: repository, $0) }
            guard let subject = key.signedDigest ?? value.manifest?.subject else { continue }
            links[.manifest(repository: repository, subject), default: []].append(key)
        }
    }

    /// Returns the roots and all names that they lead to, each once.
    func reached(
        from roots: [HostedKey], following isFollowed: (HostedKey, HostedKey) -> Bool = { _, _ in true }
    )
        -> [HostedKey]
    {
        var (pending, seen, found) = (roots, Set<HostedKey>(), [HostedKey]())
        while let key = pending.popLast() {
            guard seen.insert(key).inserted else { continue }
            found.append(key)
            pending += (links[key] ?? []).filter { isFollowed(key, $0) }
        }
        return found
    }
}

extension HostedKey {
    /// The digest in one of cosign's tags or in the referrers fallback tag (OCI distribution specification 1.1,
    /// "Referrers Tag Schema").
    package var signedDigest: Digest? {
        guard case .tag(_, let tag) = self, tag.utf8.count > 64, tag.hasPrefix("sha") else { return nil }
        let suffix = [".sig", ".att", ".sbom"].first { tag.hasSuffix($0) } ?? ""
        let parts = tag.dropLast(suffix.count).split(separator: "-", omittingEmptySubsequences: false)
        return parts.count == 2 ? try? Digest(parsing: "\(parts[0]):\(parts[1])") : nil
    }
}
