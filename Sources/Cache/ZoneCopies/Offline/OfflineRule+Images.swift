internal import OCI
internal import Support

extension OfflineRule {
    /// One manifest of an image that a client may select.
    private struct Variant {
        var platform: String?
        var digest: Digest
        var hasManifest: Bool
        var finding: Finding
    }

    /// BuildKit makes one attestation for each platform.
    private static let attestationLimit = 4
    /// Bounds the missing parts that a platform inherits from its index and its attestation.
    private static let missingLimit = 16
    /// The configuration that OCI artifacts share.
    private static let emptyConfiguration = Digest(of: Array("{}".utf8))

    /// A node serves its own answer if that can be pulled for any platform, and otherwise the tag's previous image. The nodes with an
    /// older answer or none take any that they trust and can pull.
    func finding(ofTag unit: ContentUnit, for platforms: [Platform]) -> Finding {
        guard var held = contents.tags[unit],
            let newest = held.max(by: { $0.value.checked < $1.value.checked })?.value
        else { return absence(for: platforms) }
        var images: [Digest: Finding] = [:]
        var holders: [Digest: [(node: Int, authority: Holding.Authority)]] = [:]
        for (index, tag) in held.enumerated() {
            for case let digest? in [tag.value.target, tag.value.previous] {
                holders[digest, default: []].append((tag.node, tag.value.authority))
                if images[digest] == nil {
                    images[digest] = finding(ofImage: digest, in: newest.repository, for: platforms)
                }
                if digest == tag.value.target, images[digest]?.hasRunnablePlatform == true {
                    held[index].value.previous = nil
                    break
                }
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
        var budget = ImageGraph.Limits.manifests
        let all = variants(of: .init(digest), in: repository, depth: 0, budget: &budget)
        var result = finding(among: all, of: digest, for: platforms)
        result.hasRunnablePlatform = all.contains(where: \.finding.hasRunnablePlatform)
        result.hasOwnBlob = all.contains(where: \.finding.hasOwnBlob)
        return result
    }

    private func finding(among all: [Variant], of digest: Digest, for platforms: [Platform]) -> Finding {
        let isIndex = all.contains { $0.digest != digest }
        var needed = all.filter { $0.platform == nil || !isIndex }
        let choices = all.filter { $0.platform != nil && isIndex }
        if platforms.isEmpty {
            // A manifest without layers was only looked at, if there is one with layers.
            let candidates = [choices.filter(\.finding.isBegun), choices.filter(\.hasManifest)]
            needed += candidates.first { !$0.isEmpty } ?? []
            if needed.isEmpty {
                return .lacking("no layer is cached", missing: all.flatMap(\.finding.missing))
            }
        }
        for platform in platforms where !choices.isEmpty {
            let entries = choices.map {
                Descriptor(
                    mediaType: "", digest: $0.digest, size: 0,
                    platform: $0.platform.flatMap(Platform.init(parsing:)))
            }
            let chosen = Set(platform.choice(of: entries).map(\.digest))
            let suitable = choices.filter { chosen.contains($0.digest) }
            guard let best = suitable.first(where: \.finding.redundancy.isPresent) ?? suitable.first else {
                return .lacking("the image is not built for \(platform)")
            }
            needed.append(best)
        }
        var result = Finding(redundancy: .safe)
        for variant in needed {
            result.redundancy = result.redundancy.and(variant.finding.redundancy)
            result.isBegun = result.isBegun || variant.finding.isBegun
            result.missing += variant.finding.missing
            if let reason = variant.finding.reason {
                result.reason = result.reason ?? "\(variant.platform ?? "the image") \(reason)"
                if isIndex, let platform = variant.platform { result.lackingPlatforms.append(platform) }
            }
        }
        result.platforms = Set(all.filter(\.finding.redundancy.isPresent).compactMap(\.platform)).sorted()
        return result
    }

    /// - Parameter budget: the number of manifests that may still be visited.
    private func variants(
        of entry: Holding.Manifest.Entry, in repository: String, depth: Int, budget: inout Int
    )
        -> [Variant]
    {
        let key = PartKey(entry.digest, in: repository)
        budget -= 1
        guard budget >= 0, depth <= ImageGraph.Limits.depth, let manifest = contents.manifests[key] else {
            let finding = Finding.lacking("lacks its manifest", missing: [key])
            return [
                Variant(platform: entry.platform, digest: entry.digest, hasManifest: false, finding: finding)
            ]
        }
        // An index may list the same large manifest many times.
        budget -= (manifest.layers.count + manifest.entries.count) / 128
        let own = finding(of: manifest, key: key)
        let images = manifest.entries.filter { $0.attested == nil }
        guard !images.isEmpty else {
            let platform = entry.platform ?? (depth == 0 ? manifest.platform : nil)
            return [Variant(platform: platform, digest: entry.digest, hasManifest: true, finding: own)]
        }
        let attestations = Dictionary(grouping: manifest.entries, by: \.attested)
        var found: [Variant] = []
        for image in images where budget >= 0 {
            var attested = Finding(redundancy: .safe)
            for attestation in attestations[image.digest, default: []].prefix(Self.attestationLimit) {
                for part in variants(of: attestation, in: repository, depth: depth + 1, budget: &budget) {
                    let isWhole = part.finding.redundancy.isPresent
                    attested.redundancy = attested.redundancy.and(part.finding.redundancy)
                    if !isWhole { attested.reason = "lacks its attestation" }
                    if attested.missing.count < Self.missingLimit { attested.missing += part.finding.missing }
                }
            }
            for var variant in variants(of: image, in: repository, depth: depth + 1, budget: &budget) {
                for need in [own, attested] {
                    variant.finding.redundancy = variant.finding.redundancy.and(need.redundancy)
                    variant.finding.reason = variant.finding.reason ?? need.reason
                    variant.finding.missing += need.missing.prefix(Self.missingLimit)
                }
                found.append(variant)
            }
        }
        guard found.isEmpty else { return found }
        let finding = Finding.lacking("has too many manifests")
        return [Variant(platform: entry.platform, digest: entry.digest, hasManifest: true, finding: finding)]
    }

    /// Returns what the site has of a manifest and its own blobs.
    private func finding(of manifest: Holding.Manifest, key: PartKey) -> Finding {
        var finding = Finding(redundancy: Redundancy(holders: contents.holders[key] ?? []))
        func has(_ blob: Digest) -> Bool {
            let link = PartKey(blob, in: manifest.repository)
            var holders = contents.holders[link] ?? []
            if !manifest.use.isPrivate { holders += contents.holders[PartKey(publicBlob: blob)] ?? [] }
            finding.redundancy = finding.redundancy.and(Redundancy(holders: holders))
            if holders.isEmpty { finding.missing.append(link) }
            return !holders.isEmpty
        }
        let layers = manifest.layers.filter(has)
        let hasConfiguration = manifest.configuration.map(has) ?? true
        // A base layer that another image has brought does not show that a client has downloaded this one.
        finding.isBegun =
            manifest.layers.isEmpty
            || layers.contains {
                $0 == manifest.layers.last || contents.layerUsers[PartKey(publicBlob: $0)] == 1
            }
        finding.hasRunnablePlatform = finding.redundancy.isPresent
        let hasOwnConfiguration = hasConfiguration && manifest.configuration != Self.emptyConfiguration
        let hasOwnLayer = layers.contains { contents.layerUsers[PartKey(publicBlob: $0)] == 1 }
        finding.hasOwnBlob = hasOwnConfiguration || hasOwnLayer
        let count = manifest.layers.count
        if layers.count < count {
            finding.reason = "lacks \(count - layers.count) of \(pluralize(count, "layer"))"
        } else if !hasConfiguration {
            finding.reason = "lacks its configuration"
        }
        return finding
    }
}
