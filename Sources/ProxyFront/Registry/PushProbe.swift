import Access
import HTTPFront
import RegistryCore
import Routing

/// Recognizes the HEAD requests with which clients decide what they can skip in a push (docs/hosting/hosting.md).
package enum PushProbe {
    /// Returns whether a request is such a check rather than part of a pull, which must work offline.
    static func matches(_ admitted: AdmittedRequest) -> Bool {
        let request = admitted.request
        guard request.method == .head, admitted.target.reference != nil,
            admitted.upstream.hosted != nil || admitted.upstream.push != nil
        else { return false }
        if let count = containerdTypeCount(request) { return count == 1 }
        guard admitted.admission.mayPush || admitted.credential != nil else { return false }
        // Clients built on ORAS answer a Basic challenge without a token, and check only digests before a push.
        if case .manifest(.tag) = admitted.asked.endpoint, let agent = request.headers["User-Agent"],
            ["oras", "Helm/", "notation/"].contains(where: agent.hasPrefix)
        {
            return false
        }
        let isPull =
            admitted.asked.namespace != nil || request.headers["Via"] != nil || admitted.admission == .command
            || request.headers["Authorization"]?.hasPrefix("Bearer \(SessionTokenIssuer.Purpose.pull.prefix)")
                == true
        return !isPull
    }

    /// Returns whether a client is about to push a manifest to a registry for which this node accepts no
    /// pushes. If the client were told that the cache has the manifest, it would report success.
    static func isMisdirected(_ admitted: AdmittedRequest) -> Bool {
        let request = admitted.request
        guard request.method == .head, case .manifest = admitted.asked.endpoint,
            admitted.upstream.hosted == nil, admitted.upstream.push == nil
        else { return false }
        if let count = containerdTypeCount(request) { return count == 1 }
        return request.headers["Authorization"]?.hasPrefix("Bearer \(SessionTokenIssuer.Purpose.push.prefix)")
            == true
    }

    /// Counts the types before the `*/*` that ends containerd's `Accept`: one for a push, several when it
    /// resolves a name. containerd sends no credentials until challenged, so nothing else identifies its
    /// pushes.
    package static func containerdTypeCount(_ request: Request) -> Int? {
        let items = request.headers.values("Accept").flatMap { $0.split(separator: ",") }
        guard items.count > 1, items.last?.drop(while: { $0 == " " }) == "*/*" else { return nil }
        return items.count - 1
    }
}
