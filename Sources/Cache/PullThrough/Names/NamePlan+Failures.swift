/// The decisions that follow a failure or a refusal of upstream.
extension NamePlan {
    /// What an upstream failure implies about the resource.
    package enum Verdict: Sendable, Equatable {
        /// The resource does not exist.
        case missing
        /// Upstream refuses a request that had no login. That is an answer, to which a client may reply with its login.
        case refused
        /// Upstream rejects the request's login, or something on the way rejects the node.
        case rejected
        /// A parent denies the request.
        case denied
        /// A node of a client node's site denies the request. It decides what the client node may serve.
        case deniedBySite
        /// The name has moved, and upstream has failed to deliver its new content.
        case undelivered(DeliveryObstacle)
        /// The failure implies nothing: upstream is unreachable, busy, broken or slow.
        case none
    }

    /// Who has asked for the resource.
    package enum Audience: Sendable, Equatable {
        /// A client that depends on this node.
        case client
        /// A client that asks the registry itself after an error, or a node that may have such clients.
        case clientWithFallback
        /// `warm`, `[keep]` or a rollout, whose job is to get the new content.
        case prefetch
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

    /// The fallbacks to try, in order, before a failure is reported.
    package struct Recovery: Sendable, Equatable {
        /// Tried before upstream is checked for an incident.
        package var first: [FallbackSource]
        /// Replaces `sources` while upstream refuses everybody. Nil if that makes no difference, and needs no check.
        package var duringIncident: [FallbackSource]?
        package var sources: [FallbackSource]

        package init(
            first: [FallbackSource] = [], duringIncident: [FallbackSource]? = nil, sources: [FallbackSource]
        ) {
            self.first = first
            self.duringIncident = duringIncident
            self.sources = sources
        }
    }

    /// Returns what to serve in place of a failure.
    /// - Parameter asNode: whether the request was sent with the node's rights, which its access rules grant the client.
    package func recovery(after verdict: Verdict, asNode: Bool) -> Recovery {
        let sources = fallbackSources(after: verdict, asNode: asNode)
        guard verdict == .refused || verdict == .rejected else { return Recovery(sources: sources) }
        let ofIncident: [FallbackSource] = [.publicStatement, .imported, .cached]
        // Some registries refuse the names that they do not know, so an import needs no incident.
        guard let cached else { return Recovery(first: sources, duringIncident: ofIncident, sources: []) }
        return Recovery(
            duringIncident: cached.isPublic && !cached.isImported ? ofIncident : nil, sources: sources)
    }

    /// Returns the fallbacks while upstream has no incident. See `recovery(after:asNode:)`.
    package func fallbackSources(after verdict: Verdict, asNode: Bool) -> [FallbackSource] {
        let isOwnImport = cached.map { $0.isImported && !$0.isSecondHand } ?? false
        let isPublic = cached?.isPublic == true
        let ifAdmitted: [FallbackSource] = cached != nil && asNode ? [.cached] : []
        switch verdict {
        case .missing: return isOwnImport ? [.cached] : [.imported]
        case .denied: return ifAdmitted
        case .deniedBySite: return []
        case .refused, .rejected:
            // The refusal may have ended the client's access to private content.
            guard cached == nil || isPublic || asNode else { return [] }
            if isOwnImport { return [.cached] }
            // Private content always needed a login, so its refusal matters only to a client that can send one.
            let isAnswer = verdict == .refused && (isPublic || clientMayLogIn)
            return isAnswer ? [.imported] : [.imported] + ifAdmitted
        case .undelivered(let obstacle):
            if isOwnImport { return [.cached] }
            return audience.takesEarlierBuild(after: obstacle) ? [.statement, .cached] : []
        case .none: return isOwnImport ? [.cached] : [.statement, .cached, .refusal]
        }
    }

    /// Returns the fallbacks that give only an import, for a name that upstream may not know.
    func importSources(after verdict: Verdict, asNode: Bool) -> [FallbackSource] {
        guard [.missing, .refused, .rejected].contains(verdict),
            !fallbackSources(after: verdict, asNode: asNode).isEmpty
        else { return [] }
        return fallbackSources(after: .missing, asNode: asNode)
    }

    /// Returns whether a failure is reported as a demand for a login, given that the node has an entry which the client
    /// may not read. Clients send their credentials only after such a challenge.
    /// - Parameter isAnswer: whether the failure is upstream's present "not found" or refusal.
    package static func challenges(isAnswer: Bool, hiddenEntryIsImported: Bool) -> Bool {
        !isAnswer || hiddenEntryIsImported
    }
}
