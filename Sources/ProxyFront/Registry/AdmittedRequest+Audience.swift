import Access
import Bandwidth
import HTTPFront
import PullThrough
import RegistryCore

extension AdmittedRequest {
    /// How the `Host` header of a request ends that has come through a machine's local mirror port.
    private static let mirrorPortSuffix = ":4898"

    /// Whether a child node or a client node has sent the request.
    var isFromNode: Bool { request.isFromChildNode || admission.isClientNode }

    var audience: NamePlan.Audience {
        if request.needsCurrent || Flow.isPrefetch { return .prefetch }
        // A member that uses this node as its parent has the rights of a command.
        if isFromNode { return .clientWithFallback }
        if admission.user == Admission.command.user { return .prefetch }
        let fallsBack =
            request.hasFallback || request.headers["Host"]?.hasSuffix(Self.mirrorPortSuffix) == true
        return fallsBack ? .clientWithFallback : .client
    }

    /// Whether a challenge lets the client send a login for the registry, to which the node has none of its own.
    var mayLogIn: Bool {
        admission.user == nil && upstream.passesCredentials && upstream.parents.isEmpty
            && upstream.credential == nil && !upstream.wantsCertificate
    }

    /// Returns the request by which the same client would get a part of an image. It outlives the client's connection.
    func request(for endpoint: RegistryRequest.Endpoint) -> AdmittedRequest {
        var other = Request(target: "")
        other.remoteAddress = request.remoteAddress
        other.remoteName = request.remoteName
        return AdmittedRequest(
            request: other,
            target: RegistryTarget(RegistryRequest(endpoint, in: repository), repository, upstream),
            admission: admission)
    }
}
