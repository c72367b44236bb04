import Support

/// Recognizes a request whose failure go is going to ignore.
///
/// go asks for all parent paths of a package at once, takes the longest that is a module, and waits for every response.
/// During an outage, a redirect of a shorter path would make it wait for the dead link although the node has the module.
final class ModuleSearches: Sendable {
    struct Probe: Hashable {
        let user: UInt32?
        let path: String

        func isBelow(_ other: Probe) -> Bool {
            user == other.user && path.utf8.starts(with: (other.path + "/").utf8)
        }
    }

    private struct State {
        var pending: [Probe] = []
        var found: [(probe: Probe, at: UInt64)] = []
    }

    /// The time in which the other requests of one search arrive.
    private static let arrivalNanoseconds: UInt64 = 300_000_000
    /// How long one search is assumed to last at most.
    private static let searchNanoseconds: UInt64 = 15_000_000_000
    private static let foundLimit = 1024

    private let state = Monitor(State())

    func begin(_ probe: Probe) { state.update(waking: .all) { $0.pending.append(probe) } }

    func end(_ probe: Probe, isFound: Bool) {
        state.update(waking: .all) { state in
            if let index = state.pending.firstIndex(of: probe) { state.pending.remove(at: index) }
            if isFound { state.found.append((probe, monotonicNanoseconds())) }
            if state.found.count > Self.foundLimit { state.found.removeFirst() }
        }
    }

    /// Whether the node has a module below the path for the same search. Blocks until that is known.
    func hasFoundModule(below probe: Probe) -> Bool {
        let start = monotonicNanoseconds()
        return state.wait { state in
            let isFound = state.found.contains {
                $0.at + Self.searchNanoseconds > start && $0.probe.isBelow(probe)
            }
            if isFound { return .done(true) }
            let isPending = state.pending.contains { $0.isBelow(probe) }
            let deadline = start + (isPending ? Self.searchNanoseconds : Self.arrivalNanoseconds)
            return monotonicNanoseconds() < deadline ? .until(deadline) : .done(false)
        }
    }
}
