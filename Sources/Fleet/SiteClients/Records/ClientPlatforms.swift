import OCI

/// The platforms that one client uses: the one that it has declared, and those whose images it has pulled.
struct ClientPlatforms: Codable, Sendable, Equatable {
    struct Use: Codable, Sendable, Equatable {
        var platform: String
        /// The digest of the index from which the client chose the platform. Nil for a declared platform.
        var index: String?
        var time: Int64
        /// The number of revisions that have become active since.
        var revisions = 0
    }

    private static let useLimit = 3
    private static let architectures = [
        "amd64": "amd64", "x86_64": "amd64", "arm64": "arm64", "aarch64": "arm64", "386": "386",
        "i386": "386",
        "arm": "arm", "ppc64le": "ppc64le", "riscv64": "riscv64", "s390x": "s390x", "loong64": "loong64",
    ]

    private var uses: [Use] = []
    /// Whether it has pulled several platforms of one image, as `skopeo copy --all` does. Its pulls then mean nothing.
    private(set) var copiesImages = false

    /// Returns the name under which a platform is counted, or nil if no client runs such images.
    static func name(of platform: Platform) -> String? {
        guard platform.os == "linux", let architecture = architectures[platform.architecture] else {
            return nil
        }
        guard architecture == "arm" else { return "linux/\(architecture)" }
        return "linux/arm/" + (["v5", "v6"].first { $0 == platform.variant } ?? "v7")
    }

    var essence: ClientPlatforms {
        var platforms = self
        for index in uses.indices { platforms.uses[index].time = 0 }
        return platforms
    }

    /// Whether a use still counts after this many revisions and seconds. Releases may be months or minutes apart, so
    /// both limits have to be exceeded.
    static func isCurrent(revisions: Int, age: Int64) -> Bool { revisions < 3 || age < 35 * 86_400 }

    func currentUses(at now: Int64) -> [Use] {
        uses.filter { Self.isCurrent(revisions: $0.revisions, age: now - $0.time) }
    }

    mutating func declare(_ platform: String, at now: Int64) {
        set(Use(platform: platform, index: nil, time: now)) { $0.index == nil }
    }

    mutating func notePull(of platform: String, from index: String, at now: Int64) {
        if uses.contains(where: { $0.index == index && $0.platform != platform }) {
            copiesImages = true
            uses.removeAll { $0.index != nil }
        }
        guard !copiesImages else { return }
        set(Use(platform: platform, index: index, time: now)) { $0.index != nil && $0.platform == platform }
    }

    mutating func noteNewRevision() {
        for index in uses.indices { uses[index].revisions += 1 }
    }

    private mutating func set(_ use: Use, replacing isReplaced: (Use) -> Bool) {
        if let index = uses.firstIndex(where: isReplaced) {
            uses[index] = use
        } else {
            uses = uses.sorted { $0.time < $1.time }.suffix(Self.useLimit - 1) + [use]
        }
    }
}
