import ClientAdmission
import ClientConfig
import HTTPFront
import OperatorAPI
import PeerExchange
import StatusUI

/// What the parts of a node add to the routes of one configuration.
package struct NodeRoutes {
    package typealias Wrapper = ([Router.Route]) -> [Router.Route]

    /// All parts of the node, so that one can find what a higher layer provides.
    package let parts: [any NodePart]

    /// The routes for browsers and monitoring, which accept the cookie of a single sign-on as a login.
    package var pages: [Router.Route] = []
    package var operatorCalls: [OperatorHandler] = []
    /// The remaining routes of the clients' listener.
    package var others: [Router.Route] = []
    /// The paths that check their own tokens. All others may be put behind a login.
    package var publicPaths: Set<String> = []
    /// The routes that only the cluster's members reach.
    package var memberRoutes: [Router.Route] = []
    /// The calls that only the node's own commands may make.
    package var adminCalls: [OperatorHandler] = []
    /// Those of them with binary bodies of any size, by their paths.
    package var adminStreams: [String: AdminResponder.Stream] = [:]

    /// Wraps the routes for images and modules.
    package var wrapContent: Wrapper = { $0 }
    /// Wraps all routes, outside the check of the login.
    package var wrapAll: Wrapper = { $0 }
    /// Wraps the routes of the clients' listener, outside `wrapAll`.
    package var wrapForClients: Wrapper = { $0 }
    /// Wraps the responder for one member's requests.
    package var wrapForMember: @Sendable (PeerIdentity, any Responder) -> any Responder = { $1 }

    /// The client nodes that `cluster revoke` finds by a name or by the start of a key.
    package var clientNodes: ReportedClientNodes = { [] }
    package var setupObserver: (any ClientSetupObserver)?
    package var removalObserver: (any RemovalObserver)?
    /// Is told how each pull in a tunnel has ended that the node could not serve.
    package var fallbackObserver: @Sendable (Request, Response) -> Void = { _, _ in }

    /// What the status page and the metrics show besides the status.
    package var pageSources = PageSources()

    init(of parts: [any NodePart], for serving: ServingComponents) {
        self.parts = parts
        pageSources = PageSources(serving.configuration, serving.persistent)
        for part in parts { part.addRoutes(to: &self, for: serving) }
    }
}
