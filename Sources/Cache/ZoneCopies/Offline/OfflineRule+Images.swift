internal import OCI
internal import Support

extension OfflineRule {
    /// The configuration that OCI artifacts share.
    private static let emptyConfiguration = Digest(of: Array("{}".utf8))

    /// A node serves its own answer unless the tag's previous image is better. The nodes with an older answer or none take any
    /// that they trust and can pull.
    func finding(ofTag unit: ContentUnit, for platforms: [Platform]) -> Finding {
        guard var held = contents.tags[unit],
            let newest = held.max(by: { $0.value.checked < $1.value.checked })?.value
        else { return absence(for: platforms) }
        var images: [Digest: Finding] = [:]
        var holders: [Digest: [(node: Int, authority: Holding.Authority)]] = [:]
        for (index, tag) in held.enumerated() {
            if let previous = tag.value.previous {
                let own = pullablePlatforms(of: tag.value.target, in: newest.repository)
                let older = pullablePlatforms(of: previous, in: newest.repository)
                if !own.yields(to: older, needingAttestations: true) { held[index].value.previous = nil }
            }
            for case let digest? in [tag.value.target, held[index].value.previous] {
                holders[digest, default: []].append((tag.node, tag.value.authority))
                images[digest] =
                    images[digest] ?? finding(ofImage: digest, in: newest.repository, for: platforms)
            }
        }
        func image(_ digest: Digest?) -> Redundancy { digest.flatMap { images[$0] }?.redundancy ?? .missing }
        var redundancy = holders.reduce(Redundancy.missing) {
            $0.or(image($1.key).and(acceptance(by: $1.value, isPrivate: newest.use.isPrivate)))
        }
        let hasAnyBuild = redundancy.isPresent
        for tag in held where tag.value.target == newest.target {
            let own = image(newest.target).or(image(tag.value.previous))
            redundancy = redundancy.and(Redundancy(essential: own.essential?.subtracting([tag.node])))
        }
        guard var current = images[newest.target] else { return absence(for: platforms) }
        if current.redundancy.isPresent, !redundancy.isPresent {
            return distrust(of: "tag", at: holders[newest.target]?.map(\.node) ?? [])
        }
        if !current.redundancy.isPresent, redundancy.isPresent {
            current.reason = current.reason.map { "serves the previous build, because in the new one \($0)" }
            current.platforms = newest.previous.flatMap { images[$0] }?.platforms ?? []
        }
        if hasAnyBuild, !redundancy.isPresent {
            current.reason = current.reason.map { "\($0), and only some nodes serve an older build" }
            current.isBegun = true
        }
        current.redundancy = redundancy
        return current
    }

    func finding(ofImage digest: Digest, in repository: String, for platforms: [Platform]) -> Finding {
        let image = SiteImage(digest, in: repository, contents)
        var result = finding(of: image, for: platforms)
        result.hasOwnBlob = image.lists.contains { list in
            list.parts.contains { part in
                let isOwn = part.role == .configuration && part.digest != Self.emptyConfiguration
                return !part.isAttestation && (isOwn || isUnshared(part)) && image.has(part)
            }
        }
        return result
    }

    private func pullablePlatforms(of digest: Digest, in repository: String) -> PullablePlatforms {
        let image = SiteImage(digest, in: repository, contents)
        return PullablePlatforms(image.lists, having: image.has)
    }

    private func finding(of image: SiteImage, for platforms: [Platform]) -> Finding {
        var needed = image.lists.filter { $0.platform == nil }
        if needed.isEmpty, platforms.isEmpty {
            needed = image.lists.pulled(having: image.has)
            if needed.isEmpty { needed = image.lists.filter { isBegun($0, of: image) } }
            if needed.isEmpty { needed = image.lists.filter { $0.digests(.unread).isEmpty } }
            if needed.isEmpty {
                return .lacking("no layer is cached", missing: image.lists.flatMap(image.missing))
            }
        } else if needed.isEmpty {
            for platform in platforms {
                let suitable = platform.choice(of: image.lists, by: \.platform)
                guard let best = suitable.first(where: { $0.isWhole(having: image.has) }) ?? suitable.first
                else { return .lacking("the image is not built for \(platform)") }
                needed.append(best)
            }
        }
        var result = Finding(redundancy: .safe)
        for list in needed {
            result.redundancy = list.parts.reduce(result.redundancy) { $0.and(image.redundancy(of: $1)) }
            result.isBegun = result.isBegun || isBegun(list, of: image)
            result.missing += image.missing(list)
            guard let lack = image.lack(of: list) else { continue }
            result.reason = result.reason ?? "\(image.label(of: list) ?? "the image") \(lack)"
            if let platform = list.platform?.label { result.lackingPlatforms.append(platform) }
        }
        let whole = image.lists.filter { $0.isWhole(having: image.has) }
        result.platforms = Set(whole.compactMap(image.label)).sorted()
        return result
    }

    /// A base layer that another image has brought does not show that a client has downloaded this one.
    private func isBegun(_ list: ImageParts, of image: SiteImage) -> Bool {
        let layers = list.parts.filter { $0.role == .layer && !$0.isAttestation }
        if layers.isEmpty { return !list.digests(.manifest).isEmpty }
        return layers.contains { ($0 == layers.last || isUnshared($0)) && image.has($0) }
    }

    private func isUnshared(_ part: ImageParts.Part) -> Bool {
        part.role == .layer && contents.layerUsers[PartKey(publicBlob: part.digest)] == 1
    }
}
