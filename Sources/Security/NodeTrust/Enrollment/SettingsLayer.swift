/// The settings that the head office holds for all sites, for a label or for one site.
package struct SettingsLayer: Codable, Sendable, Equatable {
    /// `all sites`, `label region=north` or `site`.
    package var origin: String
    /// Each value as one line of inline TOML, by its full key. An array of tables, such as `policy`, is one value.
    package var values: [String: String]

    package init(origin: String, values: [String: String]) {
        self.origin = origin
        self.values = values
    }

    /// The layer as a TOML document with one line for each key, sorted by key.
    package var text: String {
        values.sorted { $0.key < $1.key }.map { "\($0) = \($1)\n" }.joined()
    }
}
