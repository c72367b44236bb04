import HTTPFront
import OCI
import Prefetch
import RegistryCore
import Support
import Synchronization
import Upstream

/// Reports the registry's responses to the `PullTracker`, including those from the server's response cache.
extension PullTracker {
    /// Returns nil for a request that leads to no completion. A hosted image is whole, and a child node completes the
    /// pulls of its own clients.
    private func key(of admitted: AdmittedRequest) -> Key? {
        guard admitted.upstream.hosted == nil, let client = admitted.request.client,
            !admitted.request.isFromChildNode
        else { return nil }
        return Key(client: client, repository: admitted.repository)
    }

    /// Notes that a client gets a manifest.
    func observe(manifest digest: Digest, in response: inout Response, to admitted: AdmittedRequest) {
        guard let key = key(of: admitted) else { return }
        let rights = PullRights(
            includesPrivate: admitted.admission.includesPrivate, credential: admitted.credential)
        noteManifest(digest, of: key, rights: rights)
        if admitted.request.headers[NodeHeaders.pulled] != nil {
            noteReport(of: digest, by: key)
            response.reuse = nil
        }
        response.reuse = response.reuse.map {
            ManifestReuse($0, tracker: self, repository: key.repository, digest: digest, rights: rights)
        }
    }

    /// Notes a request for a blob.
    /// - Returns: the observer for its response. If none is sent, the blob counts as abandoned.
    func observe(blob digest: Digest, _ admitted: AdmittedRequest) -> (any DeliveryObserver)? {
        guard admitted.request.method == .get, let key = key(of: admitted) else { return nil }
        let range =
            admitted.request.wantsParts ? admitted.request.headers["Range"].flatMap { RangeRequest($0) } : nil
        return BlobTransfer(digest, range: range, of: key, tracker: self)
    }

    /// Notes that a client gets a blob at once.
    func observe(blob digest: Digest, in response: inout Response, to admitted: AdmittedRequest) {
        response.delivery = observe(blob: digest, admitted)
        guard let reuse = response.reuse, admitted.request.method == .get, key(of: admitted) != nil else {
            return
        }
        // A reused response is observed as that for a whole blob.
        response.reuse =
            admitted.request.wantsParts
            ? nil : BlobReuse(inner: reuse, tracker: self, repository: admitted.repository, digest: digest)
    }
}

extension Request {
    /// Whether another node has sent the request to this one as its parent. A client node counts as a client.
    var isFromChildNode: Bool { headers["Via"].map { !RequestChain(via: $0).hops.isEmpty } ?? false }
}

/// One response for a blob.
private final class BlobTransfer: DeliveryObserver {
    private let tracker: PullTracker
    private let key: PullTracker.Key
    private let digest: Digest
    private let range: RangeRequest?
    private let hasEnded = Atomic(false)

    init?(_ digest: Digest, range: RangeRequest?, of key: PullTracker.Key, tracker: PullTracker) {
        guard tracker.beginTransfer(of: key) else { return nil }
        self.tracker = tracker
        self.key = key
        self.digest = digest
        self.range = range
    }

    deinit { end(nil) }

    func responseEnded(status: Int, bytes: Int64) {
        if status == 200 { return end(ObservedPull.Delivery(0..<bytes)) }
        guard status == 206, range?.specs.count == 1, case .from(let first, let last)? = range?.specs.first
        else {
            return end(nil)
        }
        end(ObservedPull.Delivery(first..<first + bytes, isResumed: last == nil))
    }

    private func end(_ delivery: ObservedPull.Delivery?) {
        guard !hasEnded.exchange(true, ordering: .relaxed) else { return }
        tracker.noteBlob(digest, of: key, delivery)
    }
}

private struct BlobReuse: ResponseReuse {
    let inner: any ResponseReuse
    let tracker: PullTracker
    let repository: Repository
    let digest: Digest

    var isLasting: Bool { inner.isLasting }
    func use(for client: String?) -> Bool { inner.use(for: client) }
    func count(uses: Int) { inner.count(uses: uses) }

    func delivery(to client: String) -> (any DeliveryObserver)? {
        BlobTransfer(digest, range: nil, of: .init(client: client, repository: repository), tracker: tracker)
    }
}

private final class ManifestReuse: ResponseReuse {
    private let inner: any ResponseReuse
    private let tracker: PullTracker
    private let repository: Repository
    private let digest: Digest
    private let rights: PullRights
    /// The last request that was noted. Repeating it would cost CPU time and tell nothing new.
    private let noted = Mutex((client: "", generation: 0))

    init(
        _ inner: any ResponseReuse, tracker: PullTracker, repository: Repository, digest: Digest,
        rights: PullRights
    ) {
        self.inner = inner
        self.tracker = tracker
        self.repository = repository
        self.digest = digest
        self.rights = rights
    }

    var isLasting: Bool { inner.isLasting }
    func count(uses: Int) { inner.count(uses: uses) }

    func use(for client: String?) -> Bool {
        guard inner.use(for: client) else { return false }
        guard let client else { return true }
        let generation = tracker.generation
        let isNew = noted.withLock { noted in
            if noted.generation == generation, noted.client == client { return false }
            noted = (client, generation)
            return true
        }
        if isNew {
            tracker.noteManifest(digest, of: .init(client: client, repository: repository), rights: rights)
        }
        return true
    }
}
