import Access
import HTTPFront
import Holds
import NodeCluster
import OperatorAPI
import StatusReport
import Support
import Upstream

/// The routes for pins and peers that `--url` uses. They have the types of the admin API's calls.
enum PinRoutes {
    static let list = OperatorRoute<AdminProtocol.NoArguments, AdminProtocol.PinList>(
        .get, "/api/v1/pins", summary: "lists the pins", access: access, request: noArguments,
        response: .json(.plain.withNewline), failures: failures, audit: .changesNothing)

    static let add = OperatorRoute<AdminProtocol.PatternRequest, AdminProtocol.PinChange>(
        .post, "/api/v1/pins", summary: "adds one", access: access, webPages: .refused(noStore: false),
        request: pattern, response: .json(.plain.withNewline), failures: failures,
        audit: .record(.pin, AdminProtocol.pinNote))

    static let remove = OperatorRoute<AdminProtocol.PatternRequest, AdminProtocol.PinChange>(
        .delete, "/api/v1/pins", summary: "removes one", access: access, webPages: .refused(noStore: false),
        request: pattern, response: .json(.plain.withNewline), failures: failures,
        audit: .record(.unpin, AdminProtocol.pinNote))

    static let peers = OperatorRoute<AdminProtocol.NoArguments, AdminProtocol.PeerList>(
        .get, "/api/v1/peers", summary: "lists the cluster's members", access: access, request: noArguments,
        response: .json(.plain.withNewline), failures: failures, audit: .changesNothing)

    private static let access = RouteAccess.role(.operator, "for pins and peers")
    private static let failures = FailureFormat.text([.incomplete: 422])

    private static let noArguments = RequestFormat<AdminProtocol.NoArguments>(
        encode: { _ in OutgoingRequest() }, decode: { _ in .init() })

    private static let pattern = RequestFormat<AdminProtocol.PatternRequest>(
        encode: { OutgoingRequest(query: [("pattern", $0.pattern)]) },
        decode: { .init(pattern: $0.query.values("pattern").first ?? "") }
    ).validated(by: AdminProtocol.checkPattern)

    /// - Parameter report: nil if the node is not in a cluster.
    static func handlers(_ store: LocalAdministration, peers report: PeersReport?, access: AccessRules)
        -> [OperatorHandler]
    {
        [
            list.handler { _, caller in
                let viewer = await StatusViewer(caller.request, access, admission: caller.admission)
                return try await pins(of: store, visibleTo: viewer)
            },
            add.handler { request, _ in
                try await store.pin(request.pattern)
                return .init(changed: true)
            },
            remove.handler { request, _ in .init(changed: try await store.unpin(request.pattern)) },
            peers.handler { _, _ in .init(cluster: await report?.summary()) },
        ]
    }

    private static func pins(of store: LocalAdministration, visibleTo viewer: StatusViewer) async throws
        -> AdminProtocol.PinList
    {
        let pins = try await store.pins()
        let holds = try await store.holds() ?? []
        var visible: Set<String> = []
        for pin in Set(pins + holds.map(\.pin)) {
            let reference = try? await store.store.peekReference(ReferenceName(pin))
            let isPrivate = reference.map { $0.access != .public } ?? false
            if await viewer.sees(name: pin, isPrivate: isPrivate) { visible.insert(pin) }
        }
        return AdminProtocol.PinList(
            pins: pins.filter(visible.contains), holds: holds.filter { visible.contains($0.pin) })
    }
}
