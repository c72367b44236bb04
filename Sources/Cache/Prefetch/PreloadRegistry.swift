import Synchronization
import Upstream

/// Keeps the preloaded responses in the pool of each configuration. A node that learns its parent's names reloads, as a
/// new one does during its first rollout, and continues its pulls with a new pool.
package final class PreloadRegistry: Sendable {
    private struct Member {
        weak var responses: PreloadedResponses?
    }

    private struct State {
        var sources: [UpstreamURL: PreloadedResponses.Source] = [:]
        var members: [Member] = []
    }

    private let state = Mutex(State())

    package init() {}

    package func connect(_ pool: UpstreamPool) {
        state.withLock { state in
            for (url, source) in state.sources { pool.preloaded.add(url, source) }
            state.members.removeAll { $0.responses == nil }
            state.members.append(Member(responses: pool.preloaded))
        }
    }

    package func add(_ url: UpstreamURL, _ source: @escaping PreloadedResponses.Source) {
        state.withLock { state in
            state.sources[url] = source
            for member in state.members { member.responses?.add(url, source) }
        }
    }

    package func remove(_ url: UpstreamURL) {
        state.withLock { state in
            state.sources[url] = nil
            for member in state.members { member.responses?.remove(url) }
        }
    }
}
