extension Bucket {
    /// Returns the rules that can match a key that begins with one of `prefixes`.
    package func lifecycleRules(for prefixes: [String]) async throws(BucketError) -> [LifecycleRule] {
        let prefixes = prefixes.map { location.prefix + $0 }
        do {
            return LifecycleRule.parse(XMLFragment(try await whole(Call(query: ["lifecycle": ""])))).filter {
                rule in
                prefixes.contains { $0.hasPrefix(rule.prefix) || rule.prefix.hasPrefix($0) }
            }
        } catch {
            guard error.kind == .notFound else { throw error }
            return []
        }
    }

    /// Whether versioning is enabled or suspended. In both states, a deletion leaves a delete marker.
    package func isVersioned() async throws(BucketError) -> Bool {
        ["Enabled", "Suspended"].contains(
            XMLFragment(try await whole(Call(query: ["versioning": ""])))["Status"] ?? "")
    }
}
