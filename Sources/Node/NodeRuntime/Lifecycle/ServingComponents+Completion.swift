import Access
import NodeConfig
import OCIClient
import Prefetch
import ProxyFront

extension ServingComponents {
    /// Completes the images that clients pull, until the task is canceled. A client node leaves that to its site.
    func completeImages(_ completer: ImageCompleter, zone: ZoneComponents?) async {
        guard !configuration.mode.isClientNode else {
            // A report is not repeated, so that the site does not fetch what a laptop has pulled elsewhere.
            return await completer.run {
                try? await registry.client.reportPull(of: $0.manifest, in: $0.repository)
            }
        }
        guard configuration.registry.completesImages else { return }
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
            }, heldByNeighbors: { await zone?.heldByNeighbors($0, of: $1) ?? [] },
            neighborsManifest: { await zone?.neighborsManifest($0, of: $1) })
        await completer.run(environment)
    }
}

extension NodeConfiguration {
    var observesPulls: Bool { registry.completesImages || mode.isClientNode }
}
