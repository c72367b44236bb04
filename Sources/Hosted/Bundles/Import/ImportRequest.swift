import struct FoundationEssentials.Data

/// A command's request for an import.
package struct ImportRequest: Codable, Sendable, Equatable {
    /// The absolute path of a file or directory, as seen by the process that has the store open.
    package var path: String
    /// The image name, which supplies or overrides the name in the source.
    package var name: String?
    /// Whether content of otherwise unknown visibility is imported as public.
    package var isPublic: Bool
    /// Keys trusted for this import, besides those of the configuration.
    package var trusted: [String]

    package init(path: String, name: String? = nil, isPublic: Bool = false, trusted: [String] = []) {
        self.path = path
        self.name = name
        self.isPublic = isPublic
        self.trusted = trusted
    }
}

/// The result of an import.
package struct ImportSummary: Codable, Sendable, Equatable {
    /// The maximum number of lines kept of each kind. The counts are not capped.
    static let maximumLines = 1000

    /// A description of the source, such as "a bundle from edgenode-ed25519:...".
    package var source = ""
    /// The number and size of the imported objects.
    package var stored = 0
    package var storedBytes: Int64 = 0
    /// The number of objects that were already cached.
    package var cached = 0
    /// The number of module files for which no checksum database record is available.
    package var unverified = 0
    /// The files whose checksums were pinned. Later copies are verified against them.
    package var pinned: [String] = []
    package var pinnedCount = 0
    /// One line with the reason for each rejected item.
    package var refused: [String] = []
    package var refusedCount = 0
    /// Further notes for the user.
    package var notes: [String] = []
    /// The signed lists of the rollouts in a bundle, until the node has taken them.
    package var rollouts: [Data]?

    package init() {}

    package mutating func refuse(_ line: String) {
        refusedCount += 1
        if refused.count < Self.maximumLines { refused.append(line) }
    }

    package mutating func pin(_ name: String) {
        pinnedCount += 1
        if pinned.count < Self.maximumLines { pinned.append(name) }
    }

    package mutating func note(_ line: String) {
        if notes.count < Self.maximumLines, !notes.contains(line) { notes.append(line) }
    }

    private enum CodingKeys: String, CodingKey {
        case source, stored, storedBytes
        case cached = "held"
        case unverified, pinned, pinnedCount, refused, refusedCount, notes
    }
}
