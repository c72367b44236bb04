import Access
import HTTPFront
import OCIClient
import RegistryCore

extension AdmittedRequest {
    /// Returns the request with this machine's login for the registry, if the client proves that it has the same
    /// login (docs/kubernetes.md). Like containerd, the node prefers a pod's pull secret.
    func withContainerdLogin(of client: RegistryClient?) -> AdmittedRequest? {
        guard let proofs = request.headers[ContainerdLogin.header], request.headers["Authorization"] == nil,
            request.mayCarrySecrets || admission.maySendPlaintext, !admission.includesPrivate,
            let credential = client?.containerdCredential(for: repository.registry, provenBy: proofs)
        else { return nil }
        var admission = admission
        admission.foreignCredential = credential
        return AdmittedRequest(request: request, target: target, admission: admission)
    }
}
