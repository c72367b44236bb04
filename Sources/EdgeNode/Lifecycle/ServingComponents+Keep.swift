import Access
import NodeConfig
import OCI
import OCIClient
import ProxyFront
import Upstream
import Workloads

extension ServingComponents {
    /// Returns the content service of `[keep]`, which fetches with pull secrets (docs/kubernetes.md).
    func content(for keeper: ImageKeeper, secrets: PullSecrets) -> LocalContentService {
        let (access, reusable) = (
            clients.accessControls.access, clients.accessControls.verifiedCredentials.reusable
        )
        let retry: @Sendable () -> Void = { Task { await keeper.credentialsChanged() } }
        reusable.collect(onChange: configuration.keep.reusesCredentials ? retry : nil)
        var content = self.content
        content.pullSecrets = { [client = registry.client] repository in
            let named = secrets.credentials(for: repository)
            let machine = client.containerdCredential(for: repository.registry, provenBy: nil)
            let reused = [machine].compactMap(\.self) + reusable.credentials(at: repository.registry)
            // A client's credentials must not fetch content that a rule would serve to other clients.
            if reused.isEmpty || access.servesAnyClient(.repository(repository), isPrivate: true) {
                return named
            }
            return named + reused
        }
        return content
    }
}
