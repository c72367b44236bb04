/// The tags that point to each manifest. Most manifests have one, which needs no set.
struct ManifestTags: Sendable {
    private var single = CompactMap<KeyFingerprint, String>()
    private var several: [KeyFingerprint: Set<String>] = [:]

    subscript(manifest: HostedKey) -> Set<String> {
        let key = KeyFingerprint(manifest)
        return single[key].map { [$0] } ?? several[key] ?? []
    }

    mutating func insert(_ tag: String, for manifest: HostedKey) {
        let key = KeyFingerprint(manifest)
        if let other = single.removeValue(forKey: key) { several[key] = [other] }
        if several[key]?.insert(tag) == nil { single[key] = tag }
    }

    mutating func remove(_ tag: String, for manifest: HostedKey) {
        let key = KeyFingerprint(manifest)
        if single[key] == tag { single[key] = nil }
        several[key]?.remove(tag)
        if several[key]?.isEmpty == true { several[key] = nil }
    }
}
