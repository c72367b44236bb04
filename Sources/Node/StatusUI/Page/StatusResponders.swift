import Access
import HTTPFront
import StatusReport
import Upstream

import struct FoundationEssentials.Date

/// The responders for information about the node itself. `StatusViewer` decides which names and messages a
/// caller sees. Health and readiness are public, because monitoring systems have no credentials.
public enum StatusResponders {
    /// Returns the status, metrics and health routes.
    /// - Parameters:
    ///   - history: the traffic history. If it is nil, the page shows no past traffic.
    ///   - cached: the source of the images and modules that the page shows.
    ///   - node: the prefix of the node's public key.
    package static func routes(
        source: any StatusSource, metrics: Metrics, access: AccessRules = .open,
        history: TrafficHistory? = nil, cached: ContentOverviewCache? = nil, node: String? = nil,
        pages: PageSources = PageSources()
    ) -> [Router.Route] {
        [
            Router.Route(
                .exact("/"), about: "status page",
                StatusPageResponder(
                    source: source, metrics: metrics, access: access, history: history, cached: cached,
                    sources: pages)),
            Router.Route(
                .exact("/api/v1/status"), about: "status as JSON",
                StatusAPIResponder(source: source, metrics: metrics, access: access)),
            Router.Route(
                .exact("/metrics"), about: "metrics for Prometheus",
                MetricsResponder(source: source, metrics: metrics, access: access, additions: pages.additions)
            ),
            Router.Route(
                .exact("/healthz"), about: "200 while the process is alive", HealthResponder(node: node)),
            Router.Route(
                .exact("/readyz"), about: "200 while the node can serve", ReadinessResponder(source: source)),
        ]
    }

    /// Returns the report that the status API and the page show to a client.
    package static func report(
        of source: any StatusSource, _ metrics: Metrics, for viewer: StatusViewer
    ) async -> NodeStatusReport {
        NodeStatusReport(node: await source.statusWithSite().view(for: viewer), metrics: metrics)
    }

    /// Responds with the result of `make` if the caller may see the node's status.
    package static func answer(
        _ request: Request, _ access: AccessRules,
        _ make: @escaping @Sendable (StatusViewer) async throws(AccessDenial) -> Response
    ) -> Answer {
        if let refusal = request.readOnlyRefusal { return refusal }
        return .later {
            do throws(AccessDenial) { return try await make(await StatusViewer(request, access)) } catch {
                return .text(error.status, error.reason, headers: error.headers)
            }
        }
    }
}

/// Serves `/healthz`. A response from the event loop is enough to show that the node is alive.
struct HealthResponder: Responder {
    private let headers: Headers

    init(node: String?) {
        var headers: Headers = ["Cache-Control": "no-store"]
        if let node {
            headers.add(NodeHeaders.node, node)
            // A parent that never sends this header is assumed to run an older release.
            headers.add(NodeHeaders.contentClass, "public")
        }
        self.headers = headers
    }

    func respond(to request: Request) -> Answer {
        var headers = headers
        headers.add(NodeHeaders.time, "\(Int64(Date.now.timeIntervalSince1970 * 1000))")
        return request.readOnlyRefusal ?? .now(.text(.ok, "alive", headers: headers))
    }
}

/// Serves `/readyz`, which tells a load balancer whether to send requests to this node.
struct ReadinessResponder: Responder {
    let source: any StatusSource

    func respond(to request: Request) -> Answer {
        if let refusal = request.readOnlyRefusal { return refusal }
        return .later {
            let headers: Headers = ["Cache-Control": "no-store"]
            let status = await source.readiness().publicView
            guard let reason = status.notReadyBecause else {
                // A load balancer needs only the status code; the problems are listed for operators.
                let problems = status.listedProblems.filter(\.isError).map(\.description)
                return .text(.ok, (["ready"] + problems).joined(separator: "\n"), headers: headers)
            }
            return .text(.serviceUnavailable, "not ready: \(reason)", headers: headers)
        }
    }
}

/// Serves `/metrics`.
struct MetricsResponder: Responder {
    let source: any StatusSource
    let metrics: Metrics
    let access: AccessRules
    let additions: (any StatusAdditions)?

    func respond(to request: Request) -> Answer {
        StatusResponders.answer(request, access) { _ in
            let status = await source.status().publicView
            metrics.update(status)
            metrics.added.update(additions?.metrics ?? [])
            return Response(
                status: .ok,
                headers: [
                    "Content-Type": "text/plain; version=0.0.4; charset=utf-8", "Cache-Control": "no-store",
                ],
                body: .array(Array(metrics.render().utf8)))
        }
    }
}

/// Serves `/api/v1/status`.
struct StatusAPIResponder: Responder {
    let source: any StatusSource
    let metrics: Metrics
    let access: AccessRules

    func respond(to request: Request) -> Answer {
        StatusResponders.answer(request, access) { viewer in
            let report = await StatusResponders.report(of: source, metrics, for: viewer)
            do {
                return .json(try report.json())
            } catch {
                return .text(.internalServerError, "failed to encode the status as JSON: \(error)")
            }
        }
    }
}

extension Metrics {
    /// Copies values that are counted elsewhere into the metrics, before they are rendered.
    package func update(_ status: NodeStatus) {
        storeBytes.set(Int(clamping: status.store.bytes))
        storeCapacity.set(Int(clamping: status.store.capacity))
        storeObjects.set(status.store.objects)
        storeWritable.set(status.store.notKeptBecause == nil ? 1 : 0)
        storeFullOfReleases.set(
            status.checks?.contains { $0.name == NodeStatus.Check.hostedSpace } == true ? 1 : 0)
        diskBytes.set(Int(clamping: status.store.diskBytes ?? 0))
        diskFree.set(Int(clamping: status.store.diskFreeBytes ?? 0))
        metadata.update(status)
        problems.update(status.activeProblems ?? [])
        imageRepositories.set(status.registries.reduce(0) { $0 + $1.cached.repositories })
        imageTags.set(status.registries.reduce(0) { $0 + $1.cached.tags })
        imageBytes.set(Int(clamping: status.registries.reduce(0) { $0 + $1.cached.bytes }))
        content.inFlight.set(status.inFlight.count)
        uptime.set(status.uptimeSeconds)
        ready.set(status.notReadyBecause == nil ? 1 : 0)
        alone.set(status.aloneBecause == nil ? 0 : 1)
        warming.update(status.warming ?? [])
        keep.update(status.keep)
        hosted.update(status.hosted)
        survival.update(status.survival)
        evictions.advance(to: status.store.evictedObjects)
        evictedBytes.advance(to: Int(clamping: status.store.evictedBytes))
        for upstream in status.upstreams { upstreams[upstream.name].healthy.set(upstream.isHealthy ? 1 : 0) }
    }
}
