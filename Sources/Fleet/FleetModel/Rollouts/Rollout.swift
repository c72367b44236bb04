import Bandwidth
import Gossip
import OCI
import Support

/// One revision of a named set of images and modules, and the sites that get it (docs/fleet/rollouts.md).
package struct Rollout: Codable, Sendable, Equatable {
    /// An image or other OCI artifact.
    package struct Image: Codable, Sendable, Hashable {
        /// The registry and repository as clients name them, before aliases and rewrites.
        package var repository: String
        package var tag: String?
        package var digest: String
        package var isPrivate: Bool
        /// The platforms that a compose file names, which sites fetch besides their own. Sorted, and nil if there are none.
        package var platforms: [String]?

        package init(_ repository: Repository, tag: Tag?, digest: Digest, isPrivate: Bool) {
            (self.repository, self.tag, self.digest) = ("\(repository)", tag?.text, "\(digest)")
            self.isPrivate = isPrivate
        }

        /// Nil if a name is invalid.
        package var reference: ImageReference? {
            let parts = repository.split(separator: "/", maxSplits: 1)
            guard parts.count == 2 else { return nil }
            return try? ImageReference(
                Repository(RegistryHost(parts[0]), RepositoryName(parts[1])), tag: tag.map { try Tag($0) },
                digest: Digest(parsing: digest))
        }

        package var text: String { repository + (tag.map { ":\($0)" } ?? "") + "@\(digest)" }

        package func adding(platforms added: [String]) -> Image {
            let all = Set(added).union(platforms ?? [])
            var image = self
            image.platforms = all.isEmpty ? nil : all.sorted()
            return image
        }

        private enum CodingKeys: String, CodingKey {
            case repository, tag, digest, platforms
            case isPrivate = "private"
        }
    }

    /// A file of a module version.
    package struct File: Codable, Sendable, Hashable {
        /// The name in the store, such as `go/golang.org/x/net@v0.34.0.zip`.
        package var name: String
        package var size: Int64
        /// The checksum that go.sum would list. An .info file has none.
        package var h1: String?
        package var isPrivate: Bool

        package init(name: String, size: Int64, h1: String?, isPrivate: Bool) {
            (self.name, self.size, self.h1, self.isPrivate) = (name, size, h1, isPrivate)
        }

        private enum CodingKeys: String, CodingKey {
            case name, size, h1
            case isPrivate = "private"
        }
    }

    package struct Content: Codable, Sendable, Equatable {
        package var images: [Image] = []
        package var files: [File] = []
        /// Policy rules and bandwidth limits, in the syntax of the configuration file.
        package var settings: String?

        package init() {}

        /// A hash of the images and modules in any order. It leaves out the settings, which concern the node and not the
        /// program of a runner.
        package var fingerprint: String {
            let names = images.map(\.text) + files.map { "\($0.name) \($0.h1 ?? "")" }
            return String(Digest(of: Set(names).sorted().joined(separator: "\n").utf8).hex.prefix(32))
        }
    }

    /// Who gets the content, and when.
    package struct Delivery: Codable, Sendable, Equatable {
        package var targets: [SiteSelector] = []
        /// The targets that go first.
        package var canaries: [SiteSelector] = []
        /// The hours in which sites fetch, in their local time.
        package var window: String?
        /// The number of nodes at each site that store the content; nil for all.
        package var replicas: Int?

        package init() {}

        package var hours: WeekHours? { window.flatMap { try? WeekHours(parsing: $0) } }
    }

    /// The last promoted revision, as it is embedded in the list of a candidate.
    package struct Release: Codable, Sendable, Equatable {
        var revision: Int
        var id: UInt64
        var created: Int64
        var content: Content
        var delivery: Delivery
        var restores: Int?

        package init(_ rollout: Rollout) {
            (revision, id, created) = (rollout.revision, rollout.id, rollout.created)
            (content, delivery, restores) = (rollout.content, rollout.delivery, rollout.restores)
        }
    }

    package static let countLimit = 32
    /// The most platforms of one image.
    private static let platformLimit = 16
    package static let (imageLimit, fileLimit) = (1000, 20_000)

    package var name: String
    /// The number that users see.
    package var revision: Int
    /// Grows with every signature. A node accepts only a higher one.
    package var serial: UInt64
    /// The serial with which this revision was first signed.
    package var id: UInt64
    /// Seconds since 1970.
    package var created: Int64
    package var content: Content
    package var delivery: Delivery
    /// Whether sites other than the canaries may proceed.
    package var promoted: Bool
    package var removed = false
    /// For a rollback, the revision whose content this is.
    package var restores: Int?
    /// The revision for the sites that wait for the canaries. Nil once this one is promoted.
    package var released: Release?
    /// The recent revisions that were withdrawn or rolled back; nil if there are none.
    package var withdrawn: [Int]?
    /// The serial with which an operator last asked for the failed programs to start again; nil if none has.
    package var retry: UInt64?

    /// Creates the revision that follows `last`. Serials follow the clock where possible, so that they keep growing
    /// after the signer has lost its data.
    package init(_ name: String, after last: Rollout?, _ content: Content, _ delivery: Delivery, now: Int64) {
        (self.name, self.content, self.delivery, created) = (name, content, delivery, now)
        revision = (last?.revision ?? 0) + 1
        serial = max((last?.serial ?? 0) + 1, UInt64(clamping: now))
        (id, promoted) = (serial, delivery.canaries.isEmpty)
    }

    /// This revision if it is promoted, and otherwise the last one that was.
    package var releasedRevision: Rollout? {
        guard !promoted else { return removed ? nil : self }
        guard let released else { return nil }
        var rollout = Rollout(name, after: nil, released.content, released.delivery, now: released.created)
        (rollout.revision, rollout.id, rollout.serial) = (released.revision, released.id, released.id)
        (rollout.promoted, rollout.restores) = (true, released.restores)
        return rollout
    }

    /// The images and files of this revision and of the released one. It may have duplicates.
    package var namedContent: Content {
        var all = content
        all.images += released?.content.images ?? []
        all.files += released?.content.files ?? []
        return all
    }

    /// Whether this list shows that an earlier revision was withdrawn or rolled back.
    package func withdraws(_ earlier: Rollout) -> Bool {
        withdrawn?.contains(earlier.revision) == true
            || restores ?? .max < earlier.restores ?? earlier.revision
    }

    package func targets(_ site: SiteIdentity) -> Bool {
        !removed && delivery.targets.contains { $0.matches(site) }
    }

    package func isCanary(_ site: SiteIdentity) -> Bool {
        targets(site) && delivery.canaries.contains { $0.matches(site) }
    }

    /// The reason why this rollout is invalid, or nil.
    package var defect: String? {
        if !MemberRecord.isName(name) || name.hasPrefix(".") {
            return "a rollout's name must be 1 to 63 letters, digits, dots and dashes, such as till"
        }
        if !(1...1 << 31).contains(revision) || max(id, retry ?? 0) > serial || serial > 1 << 53 {
            return "the revision or serial is out of range"
        }
        if let released {
            guard !promoted, released.id < id else { return "the released revision must precede a candidate" }
            if let defect = releasedRevision?.defect { return defect }
        }
        if content.images.count > Self.imageLimit || content.files.count > Self.fileLimit {
            return
                "a rollout has at most \(Self.imageLimit) images and \(Self.fileLimit) module files; split it"
        }
        if let image = content.images.first(where: { $0.reference == nil }) {
            return "invalid image \(image.text.prefix(300))"
        }
        if let image = content.images.first(where: { $0.platforms?.count ?? 0 > Self.platformLimit }) {
            return "\(image.text) has more than \(Self.platformLimit) platforms"
        }
        var tags: Set<String> = []
        for image in content.images {
            guard let tag = image.tag, !tags.insert("\(image.repository):\(tag)").inserted else { continue }
            return "\(image.repository):\(tag) is listed with two different digests; keep one"
        }
        if content.files.contains(where: { !(0...1 << 40).contains($0.size) || !$0.name.hasPrefix("go/") }) {
            return "a module file is invalid"
        }
        if let window = delivery.window {
            do { _ = try WeekHours(parsing: window) } catch { return "invalid window: \(error)" }
        }
        if delivery.replicas.map({ $0 < 1 }) == true { return "the number of replicas must be at least 1" }
        return (delivery.targets + delivery.canaries).lazy.compactMap(\.defect).first
    }
}
