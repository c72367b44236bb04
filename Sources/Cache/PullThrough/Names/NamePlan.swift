/// Decides, for a small named resource (a tag, a list, a module's go.mod), what to serve now, whether to ask
/// upstream, and what to fall back on if upstream fails. It is a pure value without a clock, store or
/// network.
package struct NamePlan: Sendable, Equatable {
    /// How long an upstream response stays valid.
    package enum Lifetime: Sendable, Equatable {
        /// The name is immutable. Content that only peers vouch for is revalidated with upstream in the
        /// background.
        case unlimited(isVerified: Bool = true)
        /// The content is served without revalidation up to this age.
        case limited(freshFor: Duration)
    }

    /// Which requests need a response that upstream gave after they arrived.
    package enum Revalidation: Sendable, Equatable {
        /// None. A response is reused for its lifetime.
        case whenExpired
        /// All.
        case everyRequest
    }

    /// The state of a cached entry that the client is allowed to read.
    package struct Cached: Sendable, Equatable {
        /// The time since upstream last confirmed the entry.
        package var age: Duration
        package var lifetime: Lifetime
        /// Whether the entry came from peers, or a neighbor has reported a later response.
        package var needsRevalidation = false
        /// Whether the entry was imported from files, here or on a peer, regardless of what upstream has.
        package var isImported = false
        /// Whether this node has the entry only from its peers.
        package var isSecondHand = false
        package var isPublic = false

        package init(
            age: Duration, lifetime: Lifetime, needsRevalidation: Bool = false, isImported: Bool = false
        ) {
            (self.age, self.lifetime) = (age, lifetime)
            (self.needsRevalidation, self.isImported) = (needsRevalidation, isImported)
        }

        /// Marks the entry as expired, unless it is immutable.
        package mutating func expire() {
            if case .limited = lifetime { lifetime = .limited(freshFor: .zero) }
        }

        /// Whether the entry is served as if upstream had just returned it.
        package var isFresh: Bool {
            switch lifetime {
            case .unlimited: true
            case .limited(let freshFor): age < freshFor && !needsRevalidation
            }
        }
    }

    /// How long a client that could be served from the cache waits for an upstream that shows signs of life. containerd
    /// gives up after twice as long.
    package static let waitLimit = Duration.seconds(15)

    package var cached: Cached?
    package var audience = Audience.client
    /// Whether the client can reply to a refusal with a login that the node would pass on.
    package var clientMayLogIn = false

    package init(cached: Cached?) { self.cached = cached }

    package enum Step: Sendable, Equatable {
        /// Serve the cached entry without asking upstream.
        case serve
        /// Serve the cached entry and revalidate it in the background.
        case serveAndAsk
        /// Ask upstream. If it falls silent or exceeds `waitLimit`, serve the cached entry, if there is one.
        case ask
        /// Nothing is cached, and upstream must not be asked.
        case fail
    }

    /// - Parameters:
    ///   - mayAsk: false if the client accepts only cached content.
    ///   - isSilent: whether upstream is known to have stopped responding.
    package func step(mayAsk: Bool = true, isSilent: Bool = false) -> Step {
        guard let cached else { return mayAsk ? .ask : .fail }
        guard mayAsk else { return .serve }
        switch cached.lifetime {
        case .unlimited(let isVerified): return isVerified ? .serve : .serveAndAsk
        case .limited: return cached.isFresh ? .serve : isSilent ? .serveAndAsk : .ask
        }
    }
}
