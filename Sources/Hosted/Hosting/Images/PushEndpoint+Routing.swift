import Access
import HTTPFront
import OCI
import ProxyFront
import PullThrough
import RegistryCore
import Replication
import Routing
import Support

extension PushEndpoint: HostedEndpoint {
    package func respond(to request: Request, at front: RegistryResponder) -> Answer {
        let asked: HostedRequest
        do throws(RegistryError) { asked = try HostedRequest(request) } catch {
            return .now(front.withRegistryHeaders(error, namespace: nil))
        }
        let (repository, upstream): (Repository, RegistryUpstream)
        do throws(RegistryDirectoryError) {
            (repository, upstream) = try directory.resolve(path: asked.path, namespace: asked.namespace)
        } catch {
            return .now(front.withRegistryHeaders(RegistryError(error), namespace: asked.namespace))
        }
        guard let registry = upstream.pushRegistry else {
            if case .status = asked.action {
                return .now(front.withRegistryHeaders(.noUpload, namespace: asked.namespace))
            }
            return .now(front.withRegistryHeaders(.readOnly, namespace: asked.namespace))
        }
        return front.admitted(request, to: .repository(repository), asked.namespace) { admission in
            let admitted = AdmittedChange(
                request: request, asked: asked, repository: repository, registry: registry,
                admission: admission)
            if let refusal = admitted.refusal {
                self.audit.record(
                    AuditEvent(.deny, "\(repository)", client: request.client, reason: refusal.message))
                return .now(front.withRegistryHeaders(refusal, namespace: asked.namespace))
            }
            return .later {
                front.withRegistryHeaders(await self.answer(admitted), namespace: asked.namespace)
            }
        }
    }

    package func target(of request: Request) -> (path: String, namespace: String?)? {
        (try? HostedRequest(request)).map { ($0.path, $0.namespace) }
    }

    package func answer(probe admitted: AdmittedRequest, at front: RegistryResponder)
        async throws(RegistryError) -> Response
    {
        try await ProbeEndpoint(
            hosted: self, source: pushes.source, manifests: front.manifests, blobs: front.blobs
        ).answer(admitted)
    }

    package func waitUntilReady() async { await content.replicator.waitUntilReady() }
}
