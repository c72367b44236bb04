internal import OCI
internal import StatusReport
internal import Support

/// The parts of an image, and the nodes of the site that have them.
struct SiteImage {
    let lists: [ImageParts]
    private let repository: String
    /// The platform in the configuration of the first manifest.
    private let platform: String?
    private var holders: [Digest: Redundancy] = [:]

    init(_ digest: Digest, in repository: String, _ contents: ZoneContents) {
        self.repository = repository
        var isPrivate = false
        lists = ImageParts.list(of: digest) { digest in
            let manifest = contents.manifests[PartKey(digest, in: repository)]
            if manifest?.use.isPrivate == true { isPrivate = true }
            return manifest?.outline
        }
        platform = lists[0].digests(.manifest).first.flatMap {
            contents.manifests[PartKey($0, in: repository)]?.platform
        }
        for part in lists.lazy.flatMap(\.parts) where holders[part.digest] == nil {
            var nodes = contents.holders[PartKey(part.digest, in: repository)] ?? []
            if !isPrivate, [.configuration, .layer].contains(part.role) {
                nodes += contents.holders[PartKey(publicBlob: part.digest)] ?? []
            }
            holders[part.digest] = Redundancy(holders: nodes)
        }
    }

    func redundancy(of part: ImageParts.Part) -> Redundancy {
        part.role == .unread ? .missing : holders[part.digest] ?? .missing
    }

    func has(_ part: ImageParts.Part) -> Bool { redundancy(of: part).isPresent }

    func missing(_ list: ImageParts) -> [PartKey] {
        list.parts.filter { !has($0) }.map { PartKey($0.digest, in: repository) }
    }

    func label(of list: ImageParts) -> String? { list.platform?.label ?? platform }

    /// Describes the most important of the missing parts. Returns nil if there is none.
    func lack(of list: ImageParts) -> String? {
        let absent = list.parts.filter { !has($0) }
        let roles = absent.filter { !$0.isAttestation }.map(\.role)
        if roles.contains(.unread) { return "lacks its manifest" }
        if roles.contains(.layer) {
            return
                "lacks \(roles.count { $0 == .layer }) of \(pluralize(list.digests(.layer).count, "layer"))"
        }
        if !roles.isEmpty { return "lacks its configuration" }
        return absent.isEmpty ? nil : "lacks its attestation"
    }
}

extension Holding.Manifest {
    fileprivate var outline: ManifestOutline {
        ManifestOutline(
            entries: entries.map {
                .init(
                    $0.digest, platform: $0.platform.flatMap(Platform.init(parsing:)), attested: $0.attested)
            }, configuration: configuration, layers: layers)
    }
}
