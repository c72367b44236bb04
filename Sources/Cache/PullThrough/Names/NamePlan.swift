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
        /// All, as long as upstream responds promptly.
        case everyRequest
        /// All, even if upstream is slow.
        case strict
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

    package var cached: Cached?

    package init(cached: Cached?) { self.cached = cached }

    package enum Step: Sendable, Equatable {
        /// Serve the cached entry without asking upstream.
        case serve
        /// Serve the cached entry and revalidate it in the background.
        case serveAndAsk
        /// Ask upstream. If it does not respond quickly, serve the cached entry, if there is one.
        case ask
        /// Nothing is cached, and upstream must not be asked.
        case fail
    }

    /// - Parameters:
    ///   - mayAsk: false if the client accepts only cached content.
    ///   - isSlow: whether a request to upstream timed out recently.
    package func step(mayAsk: Bool = true, isSlow: Bool = false) -> Step {
        guard let cached else { return mayAsk ? .ask : .fail }
        guard mayAsk else { return .serve }
        switch cached.lifetime {
        case .unlimited(let isVerified): return isVerified ? .serve : .serveAndAsk
        case .limited: return cached.isFresh ? .serve : isSlow ? .serveAndAsk : .ask
        }
    }

    /// What an upstream failure implies about the resource.
    package enum Verdict: Sendable, Equatable {
        /// The resource does not exist.
        case missing
        /// The identity used for the request has no access to the resource.
        case refused
        /// Upstream refuses all anonymous requests, which says nothing about content that was public.
        case refusedToEverybody
        /// A parent denies the request.
        case denied
        /// The failure implies nothing: upstream is unreachable, busy, broken or slow.
        case none
    }

    /// A substitute for upstream's response.
    package enum FallbackSource: Sendable, Equatable {
        /// A trusted statement of a peer, if it is newer than the node's own answer.
        case statement
        /// Like `statement`, for public content only.
        case publicStatement
        /// The latest import that the node or a trusted peer has.
        case imported
        /// The cached entry, or content synthesized from other cached content.
        case cached
        /// Upstream's last "not found" response.
        case refusal
    }

    /// Returns the fallbacks to try, in order, before the failure is reported.
    /// - Parameter asNode: whether upstream refused the node's own credentials, while the node's access rules
    ///   admit the client.
    package func fallbackSources(after verdict: Verdict, asNode: Bool) -> [FallbackSource] {
        let isOwnImport = cached.map { $0.isImported && !$0.isSecondHand } ?? false
        let isPublic = cached?.isPublic == true
        let ifAdmitted: [FallbackSource] = cached != nil && asNode ? [.cached] : []
        switch verdict {
        case .missing: return isOwnImport ? [.cached] : [.imported]
        case .denied: return ifAdmitted
        case .refused:
            // The refusal may have ended the client's access to private content.
            guard cached == nil || isPublic || asNode else { return [] }
            return isOwnImport ? [.cached] : [.imported] + ifAdmitted
        case .refusedToEverybody:
            guard cached == nil || isPublic, !isOwnImport else {
                return fallbackSources(after: .refused, asNode: asNode)
            }
            return [.publicStatement, .imported, .cached]
        case .none: return isOwnImport ? [.cached] : [.statement, .cached, .refusal]
        }
    }

    /// Returns the fallbacks that give only an import, for a name that upstream may not know.
    func importSources(after verdict: Verdict, asNode: Bool) -> [FallbackSource] {
        guard verdict == .missing || verdict == .refused,
            !fallbackSources(after: verdict, asNode: asNode).isEmpty
        else { return [] }
        return fallbackSources(after: .missing, asNode: asNode)
    }
}
