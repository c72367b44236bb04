import Logging
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import OCIClient
import StatusModel
import StatusReport
import Upstream

/// Checks that the configured upstreams respond, using the node's credentials, proxy and certificates.
package enum UpstreamChecks {
    private static let atOnce = 8

    package static func findings(_ configuration: NodeConfiguration, version: String) async -> [Finding] {
        do {
            let secrets = try await NodeSecrets.readAside(for: configuration)
            var settings = configuration.upstreamConfiguration(secrets, version: version)
            settings.connectTimeout = min(settings.connectTimeout, .seconds(5))
            settings.firstByteTimeout = min(settings.firstByteTimeout, .seconds(10))
            let logger = Logger(label: "doctor") { _ in SwiftLogNoOpLogHandler() }
            let client = try await NodeSecrets.threads.get().run { [settings] in
                try HTTPUpstreamClient(settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
            }
            defer { Task { try? await client.shutdown() } }
            var findings: [Finding] = []
            let transport = try await NodeSecrets.threads.get().run { [settings] in
                try HeadOfficeRoute.transport(
                    around: client, settings, configuration, secrets, logger: logger)
            }
            let parents = ParentChecks(configuration: configuration, client: transport)
            for parent in configuration.mode.parents {
                switch parent {
                case .url(let upstream), .enrollment(let upstream, _):
                    findings += await parents.findings(upstream)
                case .cluster: findings.append(cluster(configuration))
                // `SiteChecks` asks the site's nodes.
                case .site: break
                }
            }
            let locations = try upstreams(configuration, secrets)
            var results = await probe(locations, with: client)
            let (logins, answered) = try await logins(configuration, secrets, transport, logger)
            // On a busy machine, the first request can time out although the registry answers the login.
            for (index, location) in locations.enumerated() where answered.contains(location.base.origin) {
                if case .failure = results[index] { results[index] = await probe(location, client) }
            }
            return findings + Self.findings(of: locations, results) + logins
        } catch {
            return [.bad("upstreams", "\(error)")]
        }
    }

    /// Checks that the registries accept the node's credentials.
    /// - Returns: the findings, and the origins of the registries that have accepted them.
    private static func logins(
        _ configuration: NodeConfiguration, _ secrets: NodeSecrets, _ client: any UpstreamTransport,
        _ logger: Logger
    ) async throws -> ([Finding], Set<UpstreamOrigin>) {
        let metrics = Metrics()
        let registries = try RegistryClient(
            configuration.registryUpstreams(secrets.registries),
            pool: UpstreamPool(transport: client, metrics: metrics.upstreams, logger: logger),
            metrics: metrics.registries, upstreamMetrics: metrics.upstreams,
            logger: logger)
        let tried = await registries.triedLogins()
        let accepted = configuration.registryUpstreams(secrets.registries).filter { upstream in
            tried.contains { $0.registry == upstream.host && $0.failure == nil }
        }
        let failed = registries.ecrFailures.map { registry, reason in
            Finding.warning(
                "login", "the ECR login for \(registry) failed: \(reason)",
                "check [aws] or the AWS_ variables, and ecr_region and ecr_url of its [[registry.upstream]]")
        }
        let findings =
            failed
            + tried.map { registry, failure -> Finding in
                guard let failure else {
                    return .good("login", "\(registry) accepts this node's credentials")
                }
                // An unreachable registry has already been reported.
                if case .refused(let refusal) = failure, refusal.status == 401 || refusal.status == 403 {
                    return .warning(
                        "login",
                        "\(refusal.upstreamName) rejects this node's credentials for \(registry) (\(refusal.status))",
                        "check the user, password_file, token_file, credential_helper or ecr of its "
                            + "[[registry.upstream]], or registry.docker_config")
                }
                return .warning("login", "cannot test this node's credentials for \(registry): \(failure)")
            }
        return (findings, Set(try accepted.flatMap { try $0.locations() }.map(\.base.origin)))
    }

    /// Checks a parent in the cluster, which only the running node can probe.
    private static func cluster(_ configuration: NodeConfiguration) -> Finding {
        guard configuration.isClusterMember else {
            return .bad(
                "parent", "upstream.parent is \"cluster\", but this node is not in a cluster",
                "join a cluster (edgenode join), or set the parent's URL")
        }
        return .good(
            "parent",
            "the parents are the cluster members that set cluster.parent; see `edgenode status` for their health"
        )
    }

    private static func upstreams(_ configuration: NodeConfiguration, _ secrets: NodeSecrets) throws
        -> [Upstream]
    {
        var locations = configuration.moduleUpstreams.upstreams
        locations += try configuration.sumDatabases(secrets.credentials).flatMap(\.locations)
        for registry in configuration.registryUpstreams(secrets.registries) {
            locations += try registry.locations()
        }
        var seen: Set<String> = []
        return locations.filter { !$0.isParent && seen.insert($0.name).inserted }
    }

    /// - Returns: the results by the index of their location.
    private static func probe(_ locations: [Upstream], with client: HTTPUpstreamClient) async
        -> [Int: Result<Duration, UpstreamFailure>]
    {
        await withTaskGroup(of: (Int, Result<Duration, UpstreamFailure>).self) { group in
            var (found, next) = ([Int: Result<Duration, UpstreamFailure>](), 0)
            func add() {
                guard next < locations.count else { return }
                let (number, location) = (next, locations[next])
                next += 1
                group.addTask { (number, await probe(location, client)) }
            }
            for _ in 0..<atOnce { add() }
            for await (number, result) in group {
                found[number] = result
                add()
            }
            return found
        }
    }

    private static func findings(of locations: [Upstream], _ found: [Int: Result<Duration, UpstreamFailure>])
        -> [Finding]
    {
        var findings = Self.findings(
            locations.indices.compactMap { index in
                found[index].map { (location: "\(locations[index].base)", result: $0) }
            })
        // Give one remedy for all failures, since the usual cause is a single WAN outage.
        if let last = findings.lastIndex(where: { $0.verdict != .good }) {
            findings[last].remedy =
                "cached content is still served; check DNS, routing, upstream.proxy and upstream.ca_files"
        }
        return findings
    }

    private static func probe(
        _ location: Upstream, _ client: HTTPUpstreamClient
    ) async -> Result<Duration, UpstreamFailure> {
        let start = ContinuousClock.now
        do throws(UpstreamFailure) { try await client.probe(location) } catch { return .failure(error) }
        return .success(ContinuousClock.now - start)
    }

    /// Returns one finding per upstream, except that a cause shared by many upstreams is reported once.
    package static func findings(
        _ results: [(location: String, result: Result<Duration, UpstreamFailure>)]
    ) -> [Finding] {
        var unreachable: [String: [String]] = [:]
        for case (_, .failure(.unreachable(let upstream, let reason))) in results {
            unreachable[reason, default: []].append(upstream)
        }
        var told: Set<String> = []
        return results.compactMap { location, result in
            switch result {
            case .success(let span):
                return .good(
                    "upstream", "\(location) is reachable (\(Int((span / .milliseconds(1)).rounded())) ms)")
            case .failure(.unreachable(_, let reason)) where unreachable[reason]?.count ?? 0 > 2:
                guard told.insert(reason).inserted, let names = unreachable[reason] else { return nil }
                return .warning(
                    "upstream",
                    "\(names.count) of \(results.count) are unreachable: \(reason) (\(names.joined(separator: ", ")))"
                )
            case .failure(let failure): return .warning("upstream", "\(failure)")
            }
        }
    }
}
