/// A command's request for the contents of a bundle.
package struct ExportRequest: Codable, Sendable, Equatable {
    /// The images as users write them, such as `nginx:1.27` or `quay.io/team/app@sha256:...`.
    package var images: [String]
    /// The `module@version` entries to export with all of their files.
    package var modules: [String]
    /// The `module@version` entries for which only the go.mod is needed, as in a go.sum.
    package var modFiles: [String]
    /// The platforms to export from an index. If empty, all cached platforms are exported.
    package var platforms: [String]
    /// The platforms that compose files name, by the entry of `images`. They must be cached, and are always exported.
    package var namedPlatforms: [String: [String]]?
    package var includesPrivate: Bool
    /// Whether to silently omit content that is not cached, instead of failing.
    package var isIncomplete: Bool
    /// The absolute path of the target's inventory file, as seen by the process that has the store open.
    package var inventory: String?
    /// Whether layers may be written as deltas against those in the inventory.
    package var usesDeltas: Bool?
    /// The name of a rollout to export with its content.
    package var rollout: String?
    package var includesVulnDB: Bool?
    /// The entries of `modules` whose cached dependencies are exported too.
    package var withDependencies: [String]?

    package init(
        images: [String] = [], modules: [String] = [], modFiles: [String] = [], platforms: [String] = [],
        includesPrivate: Bool = false, isIncomplete: Bool = false, inventory: String? = nil
    ) {
        self.images = images
        self.modules = modules
        self.modFiles = modFiles
        self.platforms = platforms
        self.includesPrivate = includesPrivate
        self.isIncomplete = isIncomplete
        self.inventory = inventory
    }

    package mutating func add(platforms added: [String], of image: String) {
        guard !added.isEmpty else { return }
        var all = namedPlatforms ?? [:]
        all[image] = Set(all[image] ?? []).union(added).sorted()
        namedPlatforms = all
    }
}

/// A summary of what a bundle would contain.
package struct ExportSummary: Codable, Sendable, Equatable {
    package var objects = 0
    package var bytes: Int64 = 0
    /// The number and size of the objects that are omitted because the inventory lists them.
    package var leftOut = 0
    package var leftOutBytes: Int64 = 0
    /// The number of layers that are written as deltas, and the bytes that this saves.
    package var deltas: Int?
    package var deltaSavings: Int64?
    /// The reasons why no bundle can be created, one line for each missing or private item.
    package var refused: [String] = []
    package var notes: [String] = []

    package init() {}
}
