import FoundationEssentials
import NodeCluster
import OperatorAPI

/// The code that performs the calls of `AdminProtocol`.
package enum AdminHandlers {
    /// - Parameter cluster: nil if the node is not in a cluster.
    package static func node(
        cluster: (any ClusterAdministration)?, peers: PeersReport?,
        reload: @escaping AdminResponder.Reload
    ) -> [OperatorHandler] {
        [
            AdminProtocol.reload.handler { _, _ in try await reload() },
            AdminProtocol.peers.handler { _, _ in .init(cluster: await peers?.summary()) },
            AdminProtocol.probePeers.handler { _, _ in await cluster?.tryPeers() ?? [] },
            AdminProtocol.applyRevocations.handler { _, _ in
                try cluster?.reloadRevocations()
                return cluster != nil
            },
            AdminProtocol.rotateKeys.handler { request, _ in
                try await cluster?.rotateKeys(force: request.force == true) ?? []
            },
            AdminProtocol.certificate.handler { request, _ in
                guard let certificate = request.certificate else {
                    return .init(certificate: await cluster?.certificate(of: request.node) ?? Data())
                }
                return .init(changed: await cluster?.apply(certificate: certificate) == true)
            },
        ]
    }

    package static func store(_ store: any StoreAdministration) -> [OperatorHandler] {
        [
            AdminProtocol.pins.handler { _, _ in try await .init(pins: store.pins(), holds: store.holds()) },
            AdminProtocol.pin.handler { request, _ in
                try await store.pin(request.pattern)
                return .init(changed: true)
            },
            AdminProtocol.unpin.handler { request, _ in .init(changed: try await store.unpin(request.pattern))
            },
            AdminProtocol.attribute.handler { request, _ in
                try await store.attribute(request.patterns, to: request.owner)
                return true
            },
            AdminProtocol.missing.handler { request, _ in try await store.missing(request.contents) },
            AdminProtocol.checkIndex.handler { _, _ in try await store.checkIndex() },
            AdminProtocol.verify.handler { _, caller in
                try await store.verify(AdminEvent.writing(to: caller.progress))
            },
            AdminProtocol.collect.handler { request, _ in
                try await store.collect(purges: request.purge == true)
            },
        ]
    }
}
