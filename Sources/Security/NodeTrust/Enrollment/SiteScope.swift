/// The private content that a site may pull from the head office (docs/fleet/sites.md#scope).
package struct SiteScope: Codable, Sendable, Equatable {
    package enum Mode: String, Codable, Sendable, CaseIterable {
        /// All hosted content, and the whole repositories and modules of the site's rollouts.
        case all
        /// Only the images and module versions of the site's rollouts.
        case rollouts
    }

    package static let (patternLimit, patternLength) = (64, 256)

    /// Nil for the head office's default.
    package var mode: Mode?
    /// Further content, as patterns of access rules.
    package var patterns: [String] = []

    package init() {}
}
