import Support

import struct FoundationEssentials.Date

/// A cached image or module version, as shown to users.
package struct ContentItem: Sendable, Equatable {
    package enum Kind: String, Codable, Sendable, CaseIterable { case image, module }

    package var kind: Kind
    /// For example `docker.io/library/nginx:1.27` or `golang.org/x/net@v0.34.0`. An untagged image has a
    /// digest instead.
    package var name: String
    /// The digest of an image's manifest.
    package var digest: String?
    /// The fully cached platforms of an image.
    package var platforms: [String] = []
    /// For an image, whether everything that one machine needs is cached. For a module, whether its zip is
    /// cached.
    package var isWhole = true
    /// The cached size in bytes. Images share layers, so the sum of their sizes may exceed the store's size.
    package var bytes: Int64
    package var lastUsed: Date
    package var isPrivate: Bool
    package var isPinned: Bool
    /// The number of an image's cached signatures, attestations and SBOMs.
    package var attachments: Int

    /// The remarks that a listing shows beside the name.
    package var marks: [String] {
        [
            isWhole ? nil : "incomplete", isPinned ? "pinned" : nil, isPrivate ? "private" : nil,
            attachments == 0 ? nil : pluralize(attachments, "attachment"),
        ].compactMap(\.self)
    }

    package init(
        kind: Kind, name: String, digest: String? = nil, platforms: [String] = [], isWhole: Bool,
        bytes: Int64,
        lastUsed: Date, isPrivate: Bool, isPinned: Bool, attachments: Int = 0
    ) {
        (self.kind, self.name, self.digest, self.platforms) = (kind, name, digest, platforms)
        (self.isWhole, self.bytes, self.lastUsed) = (isWhole, bytes, lastUsed)
        (self.isPrivate, self.isPinned, self.attachments) = (isPrivate, isPinned, attachments)
    }
}

/// The filter, order and limit of a content listing.
package struct ContentQuery: Codable, Sendable, Equatable {
    package enum Order: String, Codable, Sendable, CaseIterable {
        /// By name, with images first.
        case name
        /// Largest first.
        case size
        /// Most recently used first.
        case used
    }

    /// The kind to list, or nil for both images and modules.
    package var kind: ContentItem.Kind?
    /// Substrings of names, or patterns for whole names, at least one of which must match. Empty matches
    /// everything.
    package var names: [String] = []
    /// Whether to include module versions of which only the go.mod is cached, and the tags of attachments.
    package var includesParts = false
    package var onlyPinned = false
    package var includesPrivate = true
    /// The minimum time since the last use, in seconds.
    package var unusedFor: Int?
    package var order = Order.name
    /// The maximum number of items, or nil for all. Orders other than `name` return at most `sortedLimit`.
    package var limit: Int?

    /// The maximum number of items kept in memory for sorting.
    package static let sortedLimit = 10_000

    package init() {}
}
