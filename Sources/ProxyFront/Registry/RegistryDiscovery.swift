import ChunkStore
import OCI
import OCIClient
import RegistryCore
import Upstream

/// Decides which requests may make the node contact an unlisted registry, so that the node is not an open proxy.
struct RegistryDiscovery: Sendable {
    let client: RegistryClient?
    let store: ChunkStore
    /// This machine's addresses other than loopback.
    let localAddresses: [NetworkAddress]

    /// Sets up the route to the request's registry if the request comes from this machine, or if the store shows
    /// that the registry was in use before a restart.
    /// - Parameter isInternal: whether the node makes the request on its own behalf.
    func prepare(_ admitted: AdmittedRequest, isInternal: Bool = false) async {
        guard admitted.upstream.isDiscovered else { return }
        var reference: ManifestReference?
        if case .manifest(let requested) = admitted.asked.endpoint { reference = requested }
        await client?.discover(admitted.repository, reference: reference) {
            let address = admitted.request.client.flatMap { NetworkAddress($0) }
            if isInternal || address.map({ $0.isLoopback || localAddresses.contains($0) }) == true {
                return true
            }
            let prefix = "\(Repository.prefix)\(admitted.repository.registry)/"
            let references = try? await store.references(prefix: prefix) { _ in nil }
            return references?.isEmpty == false
        }
    }
}
