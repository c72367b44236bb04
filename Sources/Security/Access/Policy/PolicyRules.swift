import GoModule
import Logging
import NIOCore
import Support
import Synchronization
import Upstream

/// The node's policy (docs/policy.md). The first rule that matches a subject decides, and a subject that
/// matches no rule is allowed.
public final class PolicyRules: PolicyControl {
    private struct Query: Hashable {
        let webhook: PolicyWebhook
        let subject: PolicySubject
    }

    /// The maximum number of cached webhook verdicts.
    private struct Passed {
        var source: (any PolicyGeneration.Source)?
        var generation: PolicyGeneration?
        var contents: Set<PolicyContent> = []
    }

    private static let remembered = 16_384
    /// The maximum number of concurrent webhook requests. Further ones are treated as webhook failures.
    private static let questionsAtMost = 256
    /// How long a webhook failure is cached for a subject.
    private static let failureCounts: Duration = .seconds(10)

    private let rules: [PolicyRule]
    private let table: RuleTable<PolicyMatch.Field>
    /// The positions of the rules that have requirements.
    private let requiring: [Int]
    private let checks = Mutex<[Int: any ContentCheck]>([:])
    /// The content that has met its requirements in the current generation.
    private let passed = Mutex(Passed())
    private static let passedLimit = 16_384
    private let client: PolicyWebhookClient?
    private let logger: Logger
    private let now: @Sendable () -> ContinuousClock.Instant
    private let verdicts = Mutex(ExpiringCache<Query, PolicyVerdict>(limit: PolicyRules.remembered))
    private let questions = SingleFlight<Query, PolicyVerdict>()
    /// Cached because computing them scans every rule.
    private let knownExceptions = Mutex(
        ExpiringCache<ModulePath, VersionExceptions>(limit: PolicyRules.remembered))
    private static let exceptionsCount: Duration = .seconds(3600)

    /// - Parameter certificateAuthorities: PEM files of CAs trusted for webhooks in addition to the system's.
    /// - Throws: `UpstreamClientError` if one of the files is unusable.
    public convenience init(
        _ rules: [PolicyRule], group: any EventLoopGroup, certificateAuthorities: [String] = [],
        logger: Logger
    ) throws(UpstreamClientError) {
        try self.init(
            rules, group: group, certificateAuthorities: certificateAuthorities, logger: logger, now: { .now }
        )
    }

    package init(
        _ rules: [PolicyRule], group: any EventLoopGroup, certificateAuthorities: [String] = [],
        logger: Logger, now: @escaping @Sendable () -> ContinuousClock.Instant
    ) throws(UpstreamClientError) {
        self.rules = rules
        let requiring = rules.indices.filter { if case .require = rules[$0].action { true } else { false } }
        self.requiring = requiring
        table = RuleTable(
            rules.indices.map { [set = Set(requiring)] in set.contains($0) ? [] : rules[$0].match.filings },
            isSlow: rules.contains(where: \.match.isSlow))
        self.logger = logger
        self.now = now
        let asks = rules.contains { if case .ask = $0.action { true } else { false } }
        client =
            asks
            ? try PolicyWebhookClient(group: group, certificateAuthorities: certificateAuthorities) : nil
    }

    /// Closes the connections to webhooks.
    public func shutdown() async throws { try await client?.shutdown() }

    /// Sets the checks, by the positions of their rules. Until then, rules with requirements deny everything.
    package func install(_ checks: [Int: any ContentCheck], generation: any PolicyGeneration.Source) {
        self.checks.withLock { $0 = checks }
        passed.withLock { $0 = Passed(source: generation) }
    }

    private func decidingRule(_ subject: PolicySubject) -> Int? {
        guard requiring.count < rules.count else { return nil }
        return table.first(for: subject, text: subject.text) { rules[$0].match.covers(subject) }
    }

    public func verdict(onContent content: PolicyContent) -> PolicyDecision {
        guard !requiring.isEmpty, !PolicyContent.isExempt else { return .now(.allow) }
        let (generation, hasPassed) = passed.withLock { passed in
            let generation = passed.source?.generation
            if generation != passed.generation { (passed.generation, passed.contents) = (generation, []) }
            return (generation, passed.contents.contains(content))
        }
        if hasPassed { return .now(.allow) }
        let subject = content.subject
        let end = decidingRule(subject).flatMap { rules[$0].action == .allow ? $0 : nil } ?? rules.count
        var decision = PolicyDecision.now(.allow)
        for position in requiring where position < end && rules[position].match.covers(subject) {
            let check = checks.withLock { $0[position] }
            decision = decision.and {
                check?.verdict(on: content) ?? .now(.deny(reason: "the node is starting"))
            }
        }
        guard decision.allowsNow else { return decision }
        passed.withLock {
            if $0.generation == generation, $0.contents.count < Self.passedLimit {
                $0.contents.insert(content)
            }
        }
        return decision
    }

    public func verdict(on subject: PolicySubject) -> PolicyDecision {
        guard let deciding = decidingRule(subject) else { return .now(.allow) }
        switch rules[deciding].action {
        case .allow, .require: return .now(.allow)
        case .deny(let reason): return .now(.deny(reason: reason))
        case .ask(let webhook):
            let question = Query(webhook: webhook, subject: subject)
            if let known = known(question) { return .now(known) }
            return .later { await self.ask(question) }
        }
    }

    /// Only webhook verdicts can change within a `PolicyGeneration`.
    public var isFixed: Bool { client == nil }
    public var allowsAll: Bool { rules.isEmpty }

    public func exceptions(of module: ModulePath) -> VersionExceptions {
        let now = now()
        if let known = knownExceptions.withLock({ $0.value(for: module, now: now) }) { return known }
        let found = findExceptions(of: module)
        knownExceptions.withLock { $0.set(found, for: module, until: now + Self.exceptionsCount) }
        return found
    }

    private func findExceptions(of module: ModulePath) -> VersionExceptions {
        var found = VersionExceptions.none
        for rule in rules {
            if case .require(let hidesVersions) = rule.action {
                if hidesVersions,
                    rule.match.isVersionSpecific(of: module)
                        || rule.match.covers(.module(module, version: nil))
                {
                    found = .denied
                }
            } else if rule.match.isVersionSpecific(of: module) {
                guard case .deny = rule.action else { return .allowed }
                found = .denied
            } else if rule.match.covers(.module(module, version: nil)) {
                // A webhook for the module decides on each version separately.
                if case .ask = rule.action { return found == .none ? .denied : found }
                break
            }
        }
        return found
    }

    private func known(_ question: Query) -> PolicyVerdict? {
        let now = now()
        return verdicts.withLock { $0.value(for: question, now: now) }
    }

    private func ask(_ question: Query) async -> PolicyVerdict {
        guard questions.count < Self.questionsAtMost else {
            return failed(question.webhook, PolicyWebhookFailure("too many pending requests"))
        }
        do {
            return try await questions.run(question) { await self.answer(to: question) }.0
        } catch {
            // The client has disconnected, so the verdict does not matter.
            return .deny(reason: "the request was canceled")
        }
    }

    private func answer(to question: Query) async -> PolicyVerdict {
        // Another request may have cached the verdict since this one checked.
        if let known = known(question) { return known }
        guard let client else { preconditionFailure("a request always has a client") }
        let verdict: PolicyVerdict
        let counts: Duration
        do throws(PolicyWebhookFailure) {
            verdict = try await client.ask(question.webhook, about: question.subject)
            counts = question.webhook.cacheFor
        } catch {
            verdict = failed(question.webhook, error)
            counts = min(Self.failureCounts, question.webhook.cacheFor)
        }
        let until = now() + counts
        verdicts.withLock { $0.set(verdict, for: question, until: until) }
        return verdict
    }

    private func failed(_ webhook: PolicyWebhook, _ failure: PolicyWebhookFailure) -> PolicyVerdict {
        let origin = webhook.url.origin
        logger.warning(
            "policy webhook request failed",
            metadata: [
                "webhook": "\(origin)", "reason": "\(failure)",
                "verdict": "\(webhook.allowsOnFailure ? "allow" : "deny")",
            ])
        if webhook.allowsOnFailure { return .allow }
        return .deny(reason: "the request to the policy service at \(origin.authority) failed: \(failure)")
    }
}
