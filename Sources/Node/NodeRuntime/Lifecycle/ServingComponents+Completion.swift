import Access
import NodeConfig
import OCIClient
import Prefetch
import ProxyFront

extension ServingComponents {
    /// Completes the images that clients pull, until the task is canceled.
    func completeImages(_ completer: ImageCompleter, zone: ZoneComponents?) async {
        guard configuration.completesImages else { return }
        let environment = ImageCompleter.Environment(
            content: { [content] rights in
                var content = content
                content.admission = Admission(
                    user: Admission.command.user, includesPrivate: rights.includesPrivate,
                    foreignCredential: rights.credential)
                return content
            }, directory: registry.directory, isMetered: configuration.bandwidth.isMetered,
            registry: { [client = registry.client] host in
                ImageCompleter.RegistryState(
                    isAsked: client.isAsked(host) && !client.isRateLimited(host),
                    isQuotaLow: client.quota(at: host)?.isLow ?? false)
            }, heldByNeighbors: { await zone?.heldByNeighbors($0) ?? [] })
        await completer.run(environment)
    }
}

extension NodeConfiguration {
    /// A client node leaves completion to its site, which sees its pulls as those of a client.
    var completesImages: Bool { registry.completesImages && !mode.isClientNode }
}
