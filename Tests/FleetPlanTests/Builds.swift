import FleetModel
import Gossip
import OCI
import Support

/// A release of two images. Each build has a number below 64, so that a set of builds is a bit mask.
struct Builds: Hashable {
    var app: Int
    var database: Int

    private static let images: [Rollout.Image] = (0..<64).compactMap { number in
        let name = number.isMultiple(of: 2) ? "app" : "database"
        return try? Rollout.Image(
            Repository(RegistryHost("site"), RepositoryName(name)), tag: Tag("stable"),
            digest: Digest(parsing: "sha256:" + String(repeating: "0", count: 62) + "\(number + 10)"),
            isPrivate: true)
    }

    /// The app's builds have even numbers, and the database's odd ones.
    init(app: Int, database: Int = 1) {
        self.app = app
        self.database = database
    }

    init(_ content: Rollout.Content) {
        func number(_ image: Rollout.Image) -> Int {
            image.digest.utf8.suffix(2).reduce(0) { $0 * 10 + Int($1 - 48) } - 10
        }
        self.init(app: number(content.images[0]), database: number(content.images[1]))
    }

    var mask: UInt64 { 1 << app | 1 << database }

    var content: Rollout.Content {
        var content = Rollout.Content()
        content.images = [Self.images[app], Self.images[database]]
        return content
    }
}

func nodeID(_ number: Int) -> NodeID {
    guard let id = NodeID(bytes: SHA256.hash(Array("\(number)".utf8))) else { fatalError("not a key") }
    return id
}

func draft(canaries: String? = nil, window: String? = nil, replicas: Int? = nil) -> RolloutDraft {
    var draft = RolloutDraft()
    draft.delivery.targets = [SiteSelector(rawValue: "shop-*")]
    draft.delivery.canaries = canaries.map { [SiteSelector(rawValue: $0)] } ?? []
    draft.delivery.window = window
    draft.delivery.replicas = replicas
    return draft
}
