import ChunkStore
import Holds
import OCI
import Support

import struct FoundationEssentials.Date

/// A node's report on one name: whether and how it is cached, who may access it, and why serving it failed.
package struct ContentExplanation: Codable, Sendable, Equatable {
    package struct Source: Codable, Sendable, Equatable {
        package var name: String
        /// `up`, `not asked yet`, or `down` with the reason.
        package var state: String

        package init(name: String, state: String) { (self.name, self.state) = (name, state) }
    }

    /// The name as `edgenode ls` shows it.
    package var name: String
    /// Whether the content is whole: for an image, every platform that was pulled.
    package var complete = false
    /// For an image without a tag or a module without a version, the first 100 cached names. `heldCount` is
    /// the total.
    package var cached: [String] = []
    package var heldCount = 0
    package var digest: String?
    /// The cached size in bytes.
    package var bytes: Int64?
    package var platforms: [String] = []
    /// The partly cached platforms.
    package var partialPlatforms: [String] = []
    /// The source of the content: an upstream, peers, a rollout or an imported file.
    package var origin: String?
    package var fetched: Date?
    /// When the upstream last confirmed a tag.
    package var checked: Date?
    package var lastUsed: Date?
    /// How the content was verified.
    package var proof: String?
    package var pins: [String] = []
    /// The holds on the name and on its digest. Nil from release 0.4.0 and earlier, or if the caller may not see them.
    package var holds: [Hold]?
    package var `private`: Bool?

    // Only a running node sets the following fields.

    /// Whether the site can serve an image or a module version without its upstreams.
    package var offline: OfflineItem?
    /// The users that the access rules allow to pull the content.
    package var audience: [String] = []
    /// The reason why the content is denied to all clients.
    package var denial: String?
    /// The upstreams from which the content is fetched.
    package var sources: [Source] = []
    /// The sources of each layer, or of a module's zip. Nil for other content.
    package var fetches: [FetchExplanation]?
    /// The peers that have the content.
    package var holders: [String] = []
    /// The peers that have only a part of the content, or another version of a tag. Nil if there are none.
    package var partialHolders: [String]?
    /// This node's name and zone, if it is a member of a cluster.
    package var node: String?
    /// When the name was deleted, if it was hosted.
    package var deleted: Date?
    package var failures: [ServingFailures.Failure] = []

    /// The names under which clients request the content and its parts, used to look up `failures`.
    package var askedNames: [String] = []

    /// Whether the content, or anything in `cached`, is private.
    package var namesPrivateContent = false

    private enum CodingKeys: String, CodingKey {
        case name, complete
        case cached = "held"
        case digest, bytes, platforms, origin, fetched, checked, proof, pins, holds, audience
        case denial, sources, fetches, holders, node, failures, deleted, offline
        case partialHolders = "partial_holders"
        case `private`
        case heldCount = "held_count"
        case partialPlatforms = "partial_platforms"
        case lastUsed = "last_used"
    }

    /// Creates an explanation from the store alone.
    package init(_ subject: ContentTarget, in store: ChunkStore) async throws {
        await store.flushTouches()
        let pins = try await store.pins()
        self = try await store.look { try ContentExplanation(subject, $0, pins: pins) }
    }

    package static let importedOrigin = "an imported file"

    private init(_ subject: ContentTarget, _ view: StoreView, pins: [String]) throws {
        name = subject.text
        switch subject {
        case .repository(let repository):
            let tags = "\(Repository.prefix)\(repository):"
            askedNames = [name]
            let tagged = try view.all(prefix: tags)
            namesPrivateContent = tagged.contains { $0.access == .private }
            try list(tagged.map(\.name), pins)
            guard heldCount == 0 else { return }
            let digests = try view.all(prefix: "\(Repository.prefix)\(repository)@")
            namesPrivateContent = digests.contains { $0.access == .private }
            try list(digests.filter { $0.contentType != MediaType.octets }.map(\.name), pins)
        case .module(let path):
            let rows = try view.all(prefix: "go/\(path.text)@")
            namesPrivateContent = rows.contains { $0.access == .private }
            askedNames = ["list", "latest"].map { "\(path.text)@\($0)" }
            try list(rows.map(\.name).filter { $0.hasSuffix(".zip") }.map { String($0.dropLast(4)) }, pins)
        case .version(let module):
            let names = ["zip", "mod", "info"].map { "\(module)." + $0 }
            askedNames = names
            var size: Int64 = 0
            for name in names {
                guard let reference = try view.reference(ReferenceName("go/" + name)) else { continue }
                if name.hasSuffix(".zip") { complete = true }
                if digest == nil { try describe(reference, view, pins) }
                if reference.access == .private { namesPrivateContent = true }
                size += reference.size
            }
            if digest != nil { bytes = size }
        case .manifest(let repository, let wanted):
            askedNames = [name]
            guard let reference = try view.reference(repository.referenceName(of: wanted)) else { return }
            try describe(reference, view, pins)
            namesPrivateContent = reference.access == .private
            var reader = CachedImageReader(view)
            let image = try reader.image(reference.digest)
            (complete, bytes) = (image.isWhole, image.bytes)
            (platforms, partialPlatforms) = (image.platforms, image.partial)
            // Clients request these digests after the tag.
            askedNames += try reader.contents(of: reference.digest).map { "\(repository)@\($0)" }
        }
    }

    private mutating func list(_ names: [String], _ pins: [String]) throws {
        heldCount = names.count
        complete = heldCount > 0
        cached = names.prefix(100).map { ContentTarget.text($0) }
        self.pins = pins.filter { pin in
            let pattern = TextPattern(pin)
            return names.contains { pattern.matches($0) || pattern.matches($0 + ".zip") }
        }
    }

    private mutating func describe(_ reference: Reference, _ view: StoreView, _ pins: [String]) throws {
        digest = "\(reference.digest)"
        bytes = reference.size
        origin =
            switch reference.origin {
            case .upstream(let name): name
            case .peers(let keys): "peers: \(keys.joined(separator: ", "))"
            case .imported: Self.importedOrigin
            }
        (fetched, checked) = (reference.learned, reference.checked)
        lastUsed = try view.lastUse(of: reference.name)
        `private` = reference.access == .private
        self.pins = pins.filter { TextPattern($0).matches(reference.name.text) }
        proof =
            switch reference.verified {
            case .verified:
                reference.h1 == nil ? "its digest" : "the checksum database: \(reference.h1 ?? "")"
            case .pinnedAtFirstSight: "the checksum pinned on first use: \(reference.h1 ?? "")"
            case .unverified: "nothing yet: the checksum database was unavailable"
            case .notApplicable: "its digest"
            }
    }
}
