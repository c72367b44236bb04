import FleetModel

/// The store of a site's node. Its unit of space is one build.
struct SimulatedStore {
    /// What one rollout keeps.
    struct Hold: Equatable {
        var builds = BuildSet()
        /// The builds whose tags are held too.
        var tagged = BuildSet()

        mutating func add(_ contents: [Rollout.Content]) {
            for content in contents { tagged += content.builds }
            builds += tagged
        }
    }

    static let ampleCapacity = 64

    var capacity = ampleCapacity
    /// Whether another program has filled the disk.
    var isDiskFull = false {
        didSet { saved = isDiskFull ? saved ?? (tags, holds) : nil }
    }
    var manifests = BuildSet()
    var layers = BuildSet()
    var tags: [Build.Tag: Build] = [:] { didSet { updateProtection() } }
    var holds: [String: Hold] = [:] { didSet { updateProtection() } }
    /// The builds that a rollout holds by digest.
    private(set) var held = BuildSet()
    /// A held tag also protects the image that it points to.
    private var protected = BuildSet()
    private var unheldTags = Build.Tag.allCases
    /// What the index has on a full disk. Later changes are only in memory.
    private var saved: (tags: [Build.Tag: Build], holds: [String: Hold])?
    /// Counts the changes of the tags and holds.
    private(set) var changes = 0

    var freeSpace: Int { isDiskFull ? 0 : capacity - layers.count }

    mutating func loseUnsavedChanges() {
        guard let saved else { return }
        tags = saved.tags
        holds = saved.holds
    }

    private mutating func updateProtection() {
        changes += 1
        held = holds.values.reduce(BuildSet()) { $0 + $1.builds }
        let heldTags = holds.values.reduce(BuildSet()) { $0 + $1.tagged }.elements.map(\.tag)
        unheldTags = Build.Tag.allCases.filter { !heldTags.contains($0) }
        protected = held
        for (tag, build) in tags where heldTags.contains(tag) { protected.insert(build) }
    }

    /// The store is always full, so other pulls evict all that is not held. A tag that is not held follows the upstream.
    mutating func evict() {
        manifests = manifests & protected
        layers = layers & protected
        for tag in unheldTags where tags[tag] != nil { tags[tag] = nil }
    }
}
