import ChunkStore
import StatusReport
import Support
import Synchronization

/// The largest and the most recently used images and modules.
package struct ContentOverview: Sendable {
    package var largest: [ContentItem] = []
    package var latest: [ContentItem] = []
    /// The total number of matching items.
    package var count = 0

    package init() {}

    /// Enumerates all content that matches the query.
    package init(_ query: ContentQuery, limit: Int, in store: ChunkStore, for viewer: StatusViewer)
        async throws
    {
        var items = try await ContentEnumerator(query, in: store, for: viewer)
        while let next = try await items.next() {
            count += next.count
            largest = Array((largest + next).sorted { $0.bytes > $1.bytes }.prefix(limit))
            latest = Array((latest + next).sorted { $0.lastUsed > $1.lastUsed }.prefix(limit))
        }
    }
}

/// Caches overviews, so that each is computed at most every 30 seconds however many users view the page.
package final class ContentOverviewCache: Sendable {
    private struct Query: Hashable, Sendable {
        var words: String
        var limit: Int
        /// Nil for anonymous callers.
        var user: String?
        /// Tokens of one provider may have the same user and different rights.
        var labels: [String]
    }

    private static let lifetime = Duration.seconds(30)

    private let store: ChunkStore
    private let known = Mutex(ExpiringCache<Query, ContentOverview>(limit: 32))
    private let walks = SingleFlight<Query, ContentOverview?>()

    package init(_ store: ChunkStore) { self.store = store }

    /// - Parameter words: a substring of the name or a pattern with `*`. An empty string matches everything.
    /// - Returns: nil if the store cannot be read.
    package func overview(of words: String, limit: Int, for viewer: StatusViewer) async -> ContentOverview? {
        guard var overview = await cachedOverview(of: words, limit: limit, for: viewer) else { return nil }
        // The access rules may have been reloaded since the overview was cached.
        overview.largest = await viewer.visible(overview.largest)
        overview.latest = await viewer.visible(overview.latest)
        return overview
    }

    /// Returns the most recently used images of a repository.
    func images(of repository: String, limit: Int, for viewer: StatusViewer) async -> [ContentItem] {
        var items: [ContentItem] = []
        for separator in [":*", "@*"] {
            items += await overview(of: repository + separator, limit: limit, for: viewer)?.latest ?? []
        }
        return items.filter { $0.kind == .image && $0.repository == repository }
    }

    private func cachedOverview(of words: String, limit: Int, for viewer: StatusViewer) async
        -> ContentOverview?
    {
        let question = Query(
            words: words, limit: limit, user: viewer.admission.user, labels: viewer.admission.labels)
        if let overview = known.withLock({ $0.value(for: question, now: .now) }) { return overview }
        let found = try? await walks.run(question) { [store] () -> ContentOverview? in
            var query = ContentQuery()
            query.names = words.isEmpty ? [] : [words]
            return try? await ContentOverview(query, limit: limit, in: store, for: viewer)
        }
        guard let overview = found?.0 else { return nil }
        known.withLock { $0.set(overview, for: question, until: .now + Self.lifetime) }
        return overview
    }
}
