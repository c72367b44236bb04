import OCI
import Support

/// What one client has recently requested from one repository. It decides which images the client has pulled, as
/// opposed to looked at (Sources/Cache/completion.md).
package struct ObservedPull: Sendable {
    /// One response for a blob.
    package struct Delivery: Sendable {
        /// The bytes that the client has received.
        package var range: Range<Int64>
        /// Whether the client asked for the rest of the blob, as it does to resume an earlier download.
        package var isResumed: Bool

        package init(_ range: Range<Int64>, isResumed: Bool = false) {
            self.range = range
            self.isResumed = isResumed
        }
    }

    package struct Outcome: Sendable, Equatable {
        /// The images that the client has pulled.
        package var pulled: [PulledImage] = []
        /// The other images and artifacts that the client has dealt with since the last outcome.
        package var seen: [PulledImage] = []
        /// The manifests of which the client has left a layer unfinished.
        package var abandoned: Set<Digest> = []
    }

    private struct FetchedManifest {
        /// The positions of the first and the latest request among this pull's events.
        var first: Int
        var last: Int
        var rights: PullRights
        /// Whether a client node has reported a pull of this image, which has not been examined yet.
        var isReported = false
    }

    private struct RequestedBlob {
        var received = RangeSet<Int64>()
        /// The furthest end of a resumed download.
        var resumedEnd: Int64 = -1
        /// The position of the latest request among this pull's events.
        var last = 0

        func isWhole(_ blob: Descriptor) -> Bool { RangeSet(0..<max(1, blob.size)).isSubset(of: received) }
        func isUnfinished(_ blob: Descriptor) -> Bool { !isWhole(blob) && resumedEnd < blob.size }
    }

    /// A manifest that may explain the layers that the client has received.
    private struct Candidate {
        var image: PulledImage
        let manifest: Manifest
        var fetched: FetchedManifest
        /// False if the client has requested only the index, because it already had the manifest.
        let isRequested: Bool
        var isPreferred = false
        /// The position of the latest request for the manifest or for an index that lists it.
        var lastListed = 0
    }

    private static let manifestLimit = 256
    private static let blobLimit = 512
    private static let rangeLimit = 32

    private let repository: Repository
    private var manifests: [Digest: FetchedManifest] = [:]
    private var blobs: [Digest: RequestedBlob] = [:]
    private(set) var events = 0
    /// The events that an outcome has covered.
    var examinedEvents = 0
    /// Whether a request was not recorded, so that an unfinished layer could go unnoticed.
    private var isIncomplete = false

    package init(of repository: Repository) { self.repository = repository }

    /// The number of recorded manifests and blobs.
    var count: Int { manifests.count + blobs.count }
    /// The manifests and indexes that the client has requested.
    var requestedManifests: [Digest] { Array(manifests.keys) }

    /// - Returns: whether this is the first request for the manifest.
    @discardableResult
    package mutating func noteManifest(_ digest: Digest, rights: PullRights) -> Bool {
        events += 1
        if let known = manifests.index(forKey: digest) {
            manifests.values[known].last = events
            manifests.values[known].rights = rights
            return false
        }
        if manifests.count >= Self.manifestLimit {
            // Each of the kept manifests has an event of its own, so this removes at least half of them.
            manifests = manifests.filter { events - $0.value.last < Self.manifestLimit / 2 }
        }
        manifests[digest] = FetchedManifest(first: events, last: events, rights: rights)
        return true
    }

    /// Notes that the image of a requested manifest was pulled, even if none of its layers is requested here.
    package mutating func noteReport(of manifest: Digest) { manifests[manifest]?.isReported = true }

    /// - Parameter delivery: nil if the client has received nothing that can be placed in the blob.
    package mutating func noteBlob(_ digest: Digest, _ delivery: Delivery?) {
        let known = blobs[digest]
        guard known != nil || blobs.count < Self.blobLimit else {
            isIncomplete = true
            return
        }
        events += 1
        var blob = known ?? RequestedBlob()
        blob.last = events
        if let delivery {
            if blob.received.ranges.count < Self.rangeLimit || delivery.range.lowerBound == 0 {
                blob.received.insert(contentsOf: delivery.range)
            }
            if delivery.isResumed { blob.resumedEnd = max(blob.resumedEnd, delivery.range.upperBound) }
        }
        blobs[digest] = blob
    }

    /// Decides which images were pulled. Each whole layer is attributed to one image: the one that explains most of
    /// the received blobs, and among equals a requested one, one for `platform`, and then the most recent.
    /// - Parameter documents: the content of the requested manifests, and of the platforms of those that are indexes.
    /// - Returns: also the blobs and reports of the pulled images, which `forget` must remove so that they count only once.
    package func outcome(_ documents: [Digest: Manifest], preferring platform: Platform) -> (
        Outcome, settled: Set<Digest>
    ) {
        var outcome = Outcome()
        var attributed: Set<Digest> = []
        var settled: Set<Digest> = []
        let all = candidates(documents, preferring: platform)
        var candidates = all.filter(\.manifest.isRunnableImage)
        let reported = candidates.filter { $0.isRequested && $0.fetched.isReported }.map(\.image)
        while !isIncomplete {
            let scored = candidates.map { ($0, received(of: $0, excluding: attributed)) }.filter { _, blobs in
                blobs.contains { MediaType.isLayer($0.mediaType) }
            }
            guard let (best, received) = scored.max(by: { Self.rank($0, $1) }) else { break }
            attributed.formUnion(received.map(\.digest))
            candidates = scored.map(\.0).filter { $0.image.manifest != best.image.manifest }
            guard !hasUnfinishedLayer(best.manifest) else { continue }
            outcome.pulled.append(best.image)
            settled.formUnion(received.map(\.digest))
        }
        outcome.pulled += reported.filter { !outcome.pulled.contains($0) }
        settled.formUnion(reported.map(\.manifest))
        outcome.seen = all.filter { hasNews($0) && !outcome.pulled.contains($0.image) }.map(\.image)
        for index in outcome.seen.indices { outcome.seen[index].fetchesLayers = false }
        for (digest, manifest) in documents where hasUnfinishedLayer(manifest) && !settled.contains(digest) {
            outcome.abandoned.insert(digest)
        }
        return (outcome, settled)
    }

    package mutating func forget(_ settled: Set<Digest>) {
        for digest in settled {
            blobs[digest] = nil
            manifests[digest]?.isReported = false
        }
    }

    private static func rank(_ a: (Candidate, [Descriptor]), _ b: (Candidate, [Descriptor])) -> Bool {
        func key(_ candidate: Candidate, _ received: [Descriptor]) -> (Int, Int, Int, Int, Digest) {
            (
                received.count, candidate.isRequested ? 1 : 0, candidate.isPreferred ? 1 : 0,
                candidate.fetched.last, candidate.image.manifest
            )
        }
        return key(a.0, a.1) < key(b.0, b.1)
    }

    private func hasNews(_ candidate: Candidate) -> Bool {
        candidate.lastListed > examinedEvents
            || candidate.manifest.layers.contains { blobs[$0.digest]?.last ?? 0 > examinedEvents }
    }

    private func hasUnfinishedLayer(_ manifest: Manifest) -> Bool {
        manifest.layers.contains { !$0.isForeign && blobs[$0.digest]?.isUnfinished($0) == true }
    }

    /// Returns the blobs of a candidate that the client has received whole after it had learned of them.
    private func received(of candidate: Candidate, excluding attributed: Set<Digest>) -> [Descriptor] {
        var seen: Set<Digest> = []
        return candidate.manifest.children.filter { part in
            guard let blob = blobs[part.digest], !attributed.contains(part.digest) else { return false }
            return blob.last > candidate.fetched.first && blob.isWhole(part)
                && seen.insert(part.digest).inserted
        }
    }

    private func candidates(_ documents: [Digest: Manifest], preferring platform: Platform) -> [Candidate] {
        var found: [Digest: Candidate] = [:]
        let outlines = documents.compactMapValues(ManifestOutline.init)
        for (root, fetched) in manifests.sorted(by: { $0.value.last > $1.value.last }) {
            let lists = ImageParts.list(of: root) { outlines[$0] }
            let preferred = platform.choice(of: lists, by: \.platform).map(\.platform)
            for list in lists {
                for digest in list.digests(.manifest) {
                    guard let manifest = documents[digest], !manifest.isIndex, !manifest.mayBeSignature
                    else { continue }
                    let own = manifests[digest]
                    var candidate =
                        found[digest]
                        ?? Candidate(
                            image: PulledImage(repository, manifest: digest, rights: (own ?? fetched).rights),
                            manifest: manifest, fetched: own ?? fetched, isRequested: own != nil,
                            lastListed: fetched.last)
                    if own == nil, fetched.first < candidate.fetched.first {
                        candidate.fetched.first = fetched.first
                    }
                    if preferred.contains(list.platform) { candidate.isPreferred = true }
                    candidate.image.add(attestations: list.attestations)
                    found[digest] = candidate
                }
            }
        }
        return Array(found.values)
    }
}

extension Manifest {
    /// False for indexes, charts, signatures, attestations and other artifacts.
    fileprivate var isRunnableImage: Bool {
        let types = [
            "application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json",
        ]
        return !isIndex && config.map { types.contains($0.mediaType) } == true
    }
}

extension MediaType {
    /// Whether a blob of this type is a part of an image's file system.
    static func isLayer(_ type: String) -> Bool {
        type.hasPrefix("application/vnd.oci.image.layer.")
            || type.hasPrefix("application/vnd.docker.image.rootfs.")
    }
}
