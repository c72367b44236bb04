import GoProxyCore
import Logging
import OCIClient
import PeerExchange
import PullThrough
import Replication
import Routing
import Support

@testable import Hosting
@testable import ProxyFront
@testable import ProxyTestSupport

/// A `HostingService` as the host of a test node.
private struct TestHosting: TestHost {
    let service: HostingService

    var sharedNames: any NameSharing { ReplicationDocuments() }

    func imageHost(source: any RegistrySource, settings: RegistryServerSettings, logger: Logger)
        -> any ImageHost
    {
        HostedImages(service, source: source, settings: settings, logger: logger)
    }

    func moduleHost(storingWith intake: ModuleImporter) -> any ModuleHost {
        ModulePublisher(intake, content: service.content, clock: service.clock)
    }

    func answer(_ request: [UInt8], from peer: PeerName) async -> PeerReply {
        await service.content.answer(request, from: peer)
    }

    static func opener(_ tables: HostedTables) -> TestHost.Opener {
        { TestHosting(service: try await HostingService(tables, coordinator: $0, audit: $1, logger: $2)) }
    }

    static func service(of host: (any TestHost)?) -> HostingService {
        guard let hosting = host as? TestHosting else {
            preconditionFailure("start the node with runningWithHosting")
        }
        return hosting.service
    }
}

extension RegistryNode {
    /// Runs a node that accepts pushes until the body returns.
    static func runningWithHosting<Result>(
        _ registry: FakeRegistry, _ settings: Settings? = nil, _ body: (RegistryNode) async throws -> Result
    ) async throws -> Result {
        var settings = try settings ?? .with()
        settings.host = TestHosting.opener(
            HostedTables(registries: settings.upstreams.compactMap(\.hosted)))
        return try await running(registry, settings, body)
    }

    var hosting: HostingService { TestHosting.service(of: host) }

    /// Does the hourly clean-up now, for everything older than `age`.
    func sweep(after age: Duration) async {
        await (responder.host as? HostedImages)?.queue.sweep(after: age)
        await hosting.sweep(after: age)
    }
}

extension TestNode {
    /// Runs a node that accepts published modules until the body returns.
    static func runningWithHosting<Result>(
        _ settings: Settings, modules: [HostedModules] = [], _ body: (TestNode) async throws -> Result
    ) async throws -> Result {
        var settings = settings
        settings.host = TestHosting.opener(HostedTables(modules: modules))
        return try await running(settings, body)
    }

    var hosting: HostingService { TestHosting.service(of: host) }
}
