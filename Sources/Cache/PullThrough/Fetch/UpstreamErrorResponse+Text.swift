import Support
import Upstream

extension UpstreamErrorResponse {
    /// Whether a mirror's 404 only means that it cannot fetch the content at present. Nodes of earlier
    /// releases signal this only in the message text.
    package var isTemporaryNotFound: Bool {
        guard isNotFound else { return false }
        let said = String(decoding: body, as: UTF8.self)
        return retryAfter != nil
            || [" is not held here, and ", " is not served: ", Self.unknownRegistryNotice]
                .contains { said.contains($0) }
    }

    /// A one-line message for users: the registry's error message, or the first line of a text body.
    package var words: String {
        // The response to a HEAD request has no body.
        if body.isEmpty, let obstacle = cause.flatMap(DeliveryObstacle.init(rawValue:)) {
            return obstacle.notice
        }
        let message = RegistryErrorBody.decode(body)?.errors.first?.message
        let text = message ?? String(decoding: body.prefix(1000), as: UTF8.self)
        let line = text.split(whereSeparator: \.isNewline).first ?? "status \(status)"
        // Strip the name prefix that each node in a chain has added. Earlier releases use the second wording.
        let news = [" is not cached, and ", " is not held here, and "].reduce(line) { rest, marker in
            rest.ranges(of: marker).last.map { rest[$0.upperBound...] } ?? rest
        }
        return String(news.prefix(500))
    }

    /// Whether the origin has refused a request that had no login, as opposed to the login of this node or of a parent.
    /// A web page comes from a firewall or a proxy.
    package var isRefusalOfAnonymous: Bool {
        if isOfParent { return cause == NodeHeaders.refusedCause }
        let isPage = challenges.isEmpty && contentType?.lowercased().hasPrefix("text/html") == true
        return (status == 401 || status == 403) && !authenticated && !isPage
    }

    /// Whether the response appears to come from a registry rather than a load balancer or firewall: it has
    /// an authentication challenge or errors in the registry format (OCI distribution specification 1.1,
    /// "Error Codes").
    package var isOfRegistry: Bool {
        if !challenges.isEmpty { return true }
        // Some registries label the JSON body as text.
        guard body.isEmpty else { return RegistryErrorBody.decode(body) != nil }
        // The response to a HEAD request has no body.
        guard let contentType else { return true }
        let type = contentType.prefix { $0 != ";" }.filter { $0 != " " }.lowercased()
        return type == "application/json" || type.hasSuffix("+json")
    }
}
