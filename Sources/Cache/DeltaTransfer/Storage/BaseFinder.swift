import ChunkStore
import Glibc
import LayerDelta
import OCI
import PullThrough
import RegistryCore
import Support

/// A layer that this node or a peer in its zone has.
struct BaseCandidate: Sendable {
    let name: LayerName
    let size: Int64
    let isPublic: Bool
    /// Nil if this node has the layer.
    let holder: PeerName?
    var rank = BaseCover.Rank.likely

    /// Whether every client that may read the target's repository may also read this layer.
    func isReadable(with target: LayerName) -> Bool { isPublic || name.repository == target.repository }
}

extension DeltaRequest {
    /// Lets the sender choose among the candidates. A sender of an earlier release sees only the likely ones.
    mutating func offer(_ candidates: [BaseCandidate], acceptsNone: Bool) {
        bases = candidates.filter { $0.rank == .likely }.map(\.name)
        held.layers = candidates.filter { $0.rank != .likely }.compactMap {
            guard let repository = $0.name.repository else { return nil }
            let prefix = $0.name.digest.bytes.prefix(4).reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
            return BaseOffer.Layer(repository, prefix: prefix, isRelated: $0.rank == .related)
        }
        held.acceptsNone = acceptsNone && !held.layers.isEmpty
        // Without any base, an earlier release would recompress the layer. It refuses an unusable base at once.
        if bases.isEmpty, !acceptsNone { bases = [target] }
    }

    /// Replaces the offer by the sender's choice.
    mutating func accept(_ chosen: [Digest], among candidates: [BaseCandidate]) throws(WholeLayerReason) {
        bases = chosen.compactMap { digest in candidates.first { $0.name.digest == digest }?.name }
        guard bases.count == chosen.count else { throw .baseUnavailable }
        held = BaseOffer()
    }
}

/// The layer for which bases are wanted.
struct TargetLayer: Sendable {
    let name: LayerName
    let size: Int64
    /// The layers of the image that it belongs to; empty if that is unknown.
    var siblings: [Descriptor] = []

    /// Below this size, in bytes, a refused request for a delta would add over a fifth to the cost.
    static let smallest: Int64 = 8 << 10
    /// A layer below this size, in bytes, is *small*: it is not worth a search for bases, a probe of the link or a long
    /// wait, and its delta does not queue behind those of large layers.
    static let smallLimit: Int64 = 256 << 10

    /// Below this size, in bytes, the requests of a chunk exchange would cost much of what it saves.
    static let smallestExchanged: Int64 = 32 << 10

    var isSmall: Bool { size < Self.smallLimit }

    func isSaved(byDeltaOf delta: Int64) -> Bool { delta < size - size / 20 }

    var descriptor: Descriptor? { siblings.first { $0.digest == name.digest } }
    var isUncompressed: Bool { descriptor?.mediaType.hasSuffix(".tar") ?? false }
}

/// Lists the layers of the newest cached images that can serve as bases, ranked by what their manifests suggest.
final class BaseFinder: Sendable {
    typealias HeldImage = (image: CachedImage, holder: PeerName?)

    /// Smaller layers, in bytes, are not offered.
    private static let smallestOffered: Int64 = 16 << 10
    private static let peerLimit = 32

    private let store: ChunkStore
    private let peers: (any PeerClient)?
    /// Listing a whole registry is slow, and every layer of a pull needs the same list.
    private let listings = SingleFlight<Repository, [CachedImage]>()

    init(store: ChunkStore, peers: (any PeerClient)?) { (self.store, self.peers) = (store, peers) }

    /// Returns the most promising candidates first.
    /// - Parameters:
    ///   - includesPrivate: whether private layers may be used.
    ///   - searchesWidely: whether to consider peers and the images of other repositories.
    func bases(for target: TargetLayer, includesPrivate: Bool, searchesWidely: Bool) async -> [BaseCandidate]
    {
        guard let repository = target.name.repository else { return [] }
        var images: [HeldImage] = await images(of: repository).map { ($0, nil) }
        if searchesWidely, target.isSmall {
            images += await imagesOfPeers(.images(repository), of: repository)
        } else if searchesWidely {
            async let own = imagesOfPeers(.images(repository), of: repository)
            async let others = imagesOfPeers(.otherImages(repository), of: nil)
            images += await self.images(besides: repository).map { ($0, nil) }
            images += await own + others.filter { $0.image.repository.registry == repository.registry }
        }
        return Self.candidates(for: target, among: images, includesPrivate: includesPrivate)
    }

    static func candidates(for target: TargetLayer, among images: [HeldImage], includesPrivate: Bool)
        -> [BaseCandidate]
    {
        let repository = target.name.repository
        // The layers of a first pull arrive in any order, and are not bases for each other.
        let images = images.filter { image, _ in
            (image.isPublic || includesPrivate)
                && !image.layers.contains { $0.digest == target.name.digest }
        }
        let own = images.filter { $0.image.repository == repository }
        var likely = choose(for: target, among: own, spread: 4)
        if target.isSmall { return likely }
        if likely.isEmpty {
            // A layer that replaces none may update the files of one below it.
            likely = choose(for: TargetLayer(name: target.name, size: target.size), among: own, spread: 4)
        }
        if likely.isEmpty {
            likely = choose(for: target, among: images.filter { $0.holder == nil }, spread: 0.4)
        }
        let kept = Set(target.siblings.map(\.digest))
        let local = Set(
            images.filter { $0.holder == nil }.flatMap(\.image.layers).filter(\.isStored).map(\.digest))
        var rest: [(base: BaseCandidate, age: Int)] = []
        var ages: [Repository: Int] = [:]
        for (image, holder) in images.sorted(by: { $0.image.time > $1.image.time }) {
            let age = ages[image.repository, default: 0]
            for layer in image.layers
            where layer.isStored && layer.size >= smallestOffered
                && (holder == nil || !local.contains(layer.digest))
            {
                let isRelated = image.repository == repository || kept.contains(layer.digest)
                let base = BaseCandidate(
                    name: LayerName(image.repository, layer.digest), size: layer.size,
                    isPublic: image.isPublic,
                    holder: holder, rank: isRelated ? .related : .other)
                rest.append((base, kept.contains(layer.digest) ? 0 : age))
                ages[image.repository] = age + 1
            }
        }
        // The newest image of every repository comes before the history of any.
        rest.sort { ($0.age, $0.base.rank) < ($1.age, $1.base.rank) }
        var (found, seen) = (likely, Set(likely.map(\.name.digest)))
        // In a URL, the offer takes at most about a thousandth of the layer's size.
        var room = Int(min(target.size / 1024, 3000))
        for (base, _) in rest where found.count < BaseOffer.limit && seen.insert(base.name.digest).inserted {
            let continues = found.last.map {
                $0.rank == base.rank && $0.name.repository == base.name.repository
            }
            room -= continues == true ? 9 : 18 + (base.name.repository?.name.text.utf8.count ?? 0)
            guard room >= 0 else { break }
            found.append(base)
        }
        return found
    }

    /// Returns up to three likely bases: the layers that the target seems to replace.
    /// - Parameter spread: the most by which the sizes of a base and the target may differ, as a power of two.
    static func choose(
        for target: TargetLayer, among images: [(image: CachedImage, holder: PeerName?)], spread: Double
    )
        -> [BaseCandidate]
    {
        let position = target.siblings.firstIndex { $0.digest == target.name.digest }
        let kept = Set(target.siblings.map(\.digest) + [target.name.digest])
        let local = Set(
            images.filter { $0.holder == nil }.flatMap(\.image.layers).filter(\.isStored).map(\.digest))
        var scored: [(base: BaseCandidate, time: Int64, score: Double)] = []
        let newestFirst = images.enumerated().sorted {
            ($1.element.image.time, $0.offset) < ($0.element.image.time, $1.offset)
        }
        for (age, (image, holder)) in newestFirst.map(\.element).enumerated() {
            for (index, layer) in image.layers.enumerated()
            where layer.isStored && !kept.contains(layer.digest) {
                let distance = abs(log2(Double(layer.size) / Double(target.size)))
                guard distance <= spread, holder == nil || !local.contains(layer.digest) else { continue }
                let base = BaseCandidate(
                    name: LayerName(image.repository, layer.digest), size: layer.size,
                    isPublic: image.isPublic,
                    holder: holder)
                let isMoved = position.map { $0 != index } ?? false
                scored.append((base, image.time, distance + (isMoved ? 0.5 : 0) + 0.03 * Double(age)))
            }
        }
        scored.sort { $0.score < $1.score }
        guard let best = scored.first else { return [] }
        // Files move between the layers of an image, and its platforms are pulled together.
        var (bases, room) = ([best.base], 3 * target.size - best.base.size)
        for (base, time, _) in scored
        where bases.count < 3 && base.holder == nil && abs(time - best.time) <= 600 && base.size <= room
            && !bases.contains(where: { $0.name.digest == base.name.digest })
        {
            bases.append(base)
            room -= base.size
        }
        return bases
    }

    func images(of repository: Repository) async -> [CachedImage] {
        await images(prefix: "\(Repository.prefix)\(repository)@")
    }

    /// Returns the newest images of the other repositories of a registry, at most four of each.
    func images(besides repository: Repository) async -> [CachedImage] {
        let listing = try? await listings.run(repository, within: nil) {
            await self.images(prefix: "\(Repository.prefix)\(repository.registry)/", besides: repository)
        }
        return listing?.0 ?? []
    }

    private func images(prefix: String, besides excluded: Repository? = nil) async -> [CachedImage] {
        // Without an index, there are no bases.
        let links = try? await store.newestReferences(
            prefix: prefix, ofTypeOtherThan: MediaType.octets,
            limit: (excluded == nil ? 4 : 16) * CachedImage.limit)
        var (images, seen) = ([CachedImage](), Set<Digest>())
        for link in links ?? [] where images.count < CachedImage.limit {
            guard let repository = RepositoryKey(link.name.text)?.value, repository != excluded,
                excluded == nil || images.count(where: { $0.repository == repository }) < 4,
                seen.insert(link.digest).inserted,
                let parts = try? await store.parsedManifest(link.digest)?.layers.prefix(
                    CachedImage.layerLimit),
                parts.contains(where: \.isArchive)
            else { continue }
            var (layers, isPublic) = ([CachedImage.Layer](), link.access == .public)
            let names = parts.map { repository.referenceName(of: $0.digest) }
            let links = try? await store.look { view in try names.map { try view.reference($0) } }
            for (part, link) in zip(parts, links ?? []) {
                if link?.access == .private { isPublic = false }
                layers.append(
                    .init(digest: part.digest, size: link?.size ?? 0, isStored: link != nil && part.isArchive)
                )
            }
            let time = link.learned.milliseconds / 1000
            images.append(CachedImage(repository: repository, time: time, isPublic: isPublic, layers: layers))
        }
        return images
    }

    private func imagesOfPeers(_ message: PeerDeltaMessage, of repository: Repository?) async -> [HeldImage] {
        guard let peers else { return [] }
        let asked = peers.members.filter { $0.isNear && $0.isAlive }.map(\.name).prefix(Self.peerLimit)
        return await withTaskGroup(of: (PeerName, [CachedImage]).self) { tasks in
            for peer in asked {
                tasks.addTask {
                    let request = message.encoded
                    guard
                        case .ok(let bytes)? = try? await peers.callDelta(
                            request, at: peer, silence: .seconds(1))
                    else { return (peer, []) }
                    return (peer, (try? [CachedImage](parsing: bytes, of: repository)) ?? [])
                }
            }
            let replies = await tasks.reduce(into: [PeerName: [CachedImage]]()) { $0[$1.0] = $1.1 }
            return asked.flatMap { peer in replies[peer, default: []].map { ($0, peer) } }
        }
    }
}

extension Descriptor {
    /// Whether this is a tar archive, compressed or not, as opposed to a model or a signature.
    var isArchive: Bool { mediaType.contains(".tar") }
}
