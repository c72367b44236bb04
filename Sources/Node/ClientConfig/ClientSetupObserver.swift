import HTTPFront

/// Learns which settings each client has received, so that the node can tell when they no longer fit.
///
/// The client describes itself in the request's query, which any device can send: `client`, `name`, `platform`,
/// `refresh` and `applied` (docs/clients.md). The methods do not block.
package protocol ClientSetupObserver: Sendable {
    /// A client has received the setup script for all of its programs, or the data of a refresh.
    /// - Parameters:
    ///   - nodes: the URLs at which the client will look for the site's nodes.
    ///   - registries: the names of the registries that it will pull through them.
    func noteSettings(sentTo request: Request, nodes: [String], registries: [String])

    /// The registries from which clients pull the images of the active rollouts.
    var neededRegistries: Set<String> { get }

    /// A client has received the script that removes its settings.
    func noteUninstall(by request: Request)
}
