import GoProxyCore
import HTTPFront
import Logging
import OCI
import Prefetch
import Problems
import PullThrough
import RegistryCore
import Support
import Upstream

/// Reports the problem `pulls_bypass_node`. It lasts for one configuration, so a reload starts afresh.
package final class BypassMonitor: Sendable {
    /// A call of `edgenode clients configure` or `update`.
    package struct Query: Codable, Sendable {
        /// The sources to probe. Without any, the reply has the suspects instead.
        package var sources: [String]
        package var timeoutMilliseconds: UInt16
        /// By source, for those that a client reaches by its own route. Each one that fails becomes a problem.
        package var advice: [String: String]?

        package init(sources: [String], timeoutMilliseconds: UInt16, advice: [String: String]? = nil) {
            self.sources = sources
            self.timeoutMilliseconds = timeoutMilliseconds
            self.advice = advice
        }
    }

    package struct Reply: Codable, Sendable {
        package var upstreams: [String: UpstreamReach] = [:]
        package var suspects: [String] = []
    }

    private static let problemSource = ProblemSource.node("bypassed pulls")
    private static let probeTimeout = Duration.seconds(12)

    package let probe: UpstreamProbe
    private let logger: Logger
    private let ledger = Watched(BypassLedger())

    package init(_ probe: UpstreamProbe, logger: Logger) {
        self.probe = probe
        self.logger = logger
    }

    /// Whether `edgenode clients update` should run, to try the clients' own routes.
    package var hasSuspects: Bool { !ledger.value.suspects(at: probe.clock.now).isEmpty }

    /// The causes by the names of the upstreams that answer, but from which the node cannot download.
    package var downloadFailures: [String: String] {
        let pairs = ledger.value.downloadFailures.compactMap { source, cause in
            probe.upstreams(of: source)?.first.flatMap { $0.isParent ? nil : ($0.name, cause) }
        }
        return Dictionary(pairs, uniquingKeysWith: min)
    }

    /// Sends the probes that are due and sets the problems, until the task is cancelled.
    package func run() async {
        while !Task.isCancelled {
            let due = ledger.update { $0.dueProbes(at: probe.clock.now) }
            note(await probe.reach(due, within: Self.probeTimeout), of: due)
            let seen = ledger.value
            guard !Task.isCancelled else { return }
            logger.problems.set(BypassLedger.problems(for: seen.findings), for: Self.problemSource)
            let next = seen.nextEvent
            _ = try? await ledger.wait(within: next.map { $0 - probe.clock.now }, clock: probe.clock) {
                present in
                let isSooner = present.nextEvent.map { event in next.map { event < $0 } ?? true } ?? false
                return isSooner || present.findings != seen.findings
            }
        }
    }

    package func answer(_ query: Query) async -> Reply {
        guard !query.sources.isEmpty else {
            return Reply(suspects: ledger.update { $0.takeSuspects(at: probe.clock.now) })
        }
        let results = await probe.reach(query.sources, within: .milliseconds(query.timeoutMilliseconds))
        note(results, of: Array(results.keys), advice: query.advice ?? [:])
        ledger.update { ledger in
            for (source, result) in results {
                ledger.noteExamination(of: source, isReached: result.state == .reached)
            }
        }
        return Reply(upstreams: results)
    }

    private func note(
        _ results: [String: UpstreamReach], of sources: [String], advice: [String: String] = [:]
    ) {
        guard !Task.isCancelled else { return }
        ledger.update { ledger in
            for source in sources {
                let failure = results[source]?.state == .unreachable ? results[source]?.reason : nil
                ledger.noteProbe(of: source, failure: failure, advice: advice[source], at: probe.clock.now)
            }
        }
    }

    /// Notes the response to a request that the node could not answer from its store.
    func note(_ response: Response, to request: Request) {
        if response.isUnavailable, let pull = pull(of: request) {
            let message = ContentFailure.message(in: response.errorBytes)
            // The cause holds for all of the source's content.
            let start =
                message.firstRange(of: " cannot be served: ")
                ?? message.firstRange(of: " is not cached, and ")
            let cause = String(message[(start?.upperBound ?? message.startIndex)...].prefix(500))
            let isRefusal = RedirectPolicy.isCause(ofMessage: cause)
            ledger.update {
                $0.noteFailure(
                    of: pull, cause: cause, isRefusal: isRefusal, isLocal: request.isLoopback,
                    at: probe.clock.now)
            }
        } else if response.servedFrom == .upstream, !ledger.value.isEmpty, let pull = pull(of: request) {
            ledger.update { $0.noteFetch(of: pull) }
        }
    }

    /// Notes that the registry has served a tunnel's request, to which the node has given `response`.
    func noteFallback(after response: Response, to request: Request) {
        guard response.isUnavailable, let pull = pull(of: request) else { return }
        ledger.update { $0.noteFallback(for: pull.source, at: probe.clock.now) }
    }

    /// Returns nil for a registry that the node does not list, because clients can invent such names.
    private func pull(of request: Request) -> BypassLedger.Pull? {
        guard request.target.hasPrefix("/v2/") else {
            let isModule = request.target.contains("/@")
            return isModule
                ? .init(source: UpstreamReach.modules, target: request.target, isBlob: false) : nil
        }
        guard let asked = try? RegistryRequest(target: request.target, query: request.query),
            let host = try? probe.directory.resolve(path: asked.path, namespace: asked.namespace).upstream
                .host,
            probe.directory.upstream(host) != nil
        else { return nil }
        return switch asked.endpoint {
        case .manifest(.tag(let tag)) where tag.isOfDigest: nil
        case .manifest: .init(source: host.text, target: request.target, isBlob: false)
        case .blob(let digest): .init(source: host.text, target: "\(digest)", isBlob: request.method == .get)
        case .base, .catalog, .tags, .referrers: nil
        }
    }
}

extension Response {
    /// Whether the node cannot provide the content at present, as opposed to a verdict such as "private" or "not found".
    var isUnavailable: Bool {
        status.code >= 500 || status == .notFound && headers.contains("Retry-After")
            || GoResponses.isOutage(self)
    }

    var errorBytes: [UInt8] {
        switch body {
        case .array(let bytes): bytes
        case .bytes(let buffer): Array(buffer.readableBytesView)
        case .none, .file, .stream: []
        }
    }
}
