/// The company's registry, to which CI pushes, and whose cleanup deletes the images without a tag.
final class SimulatedRegistry {
    var isUp = true
    private(set) var stored = BuildSet()
    /// The builds with which a runner's program always fails.
    private(set) var broken = BuildSet()
    private var tagged = Build.Tag.allCases.map { Build(number: $0.rawValue) }

    init() { deleteUntagged() }

    /// What a request can fetch now.
    var available: BuildSet { isUp ? stored : BuildSet() }

    subscript(tag: Build.Tag) -> Build { tagged[tag.rawValue] }

    func push(_ tag: Build.Tag, isBroken: Bool) {
        guard let build = self[tag].successor else { return }
        tagged[tag.rawValue] = build
        stored.insert(build)
        if isBroken { broken.insert(build) }
    }

    func deleteUntagged() { stored = BuildSet(tagged.map(\.image)) }
}
