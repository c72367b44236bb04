import PullThrough
import Support
import Upstream

/// Tells the refusal of content outside a site's scope from other denials (Sources/Gossip/wire-formats.md).
package enum ScopeRefusal {
    /// The key in the `detail` of a registry error. Its value is the repository.
    static let detailKey = "outside_scope"

    /// Returns the repository if `body` is a node's refusal of an image outside the scope.
    package static func repository(in body: [UInt8]) -> String? {
        RegistryErrorBody.decode(body)?.errors.first?.detail[detailKey]
    }

    /// Recognizes a refusal that has only a message: that of a parent of release 0.5.0 or earlier, and that of a
    /// module, whose protocol has no other place for it.
    package static func isStated(in message: String) -> Bool {
        message.contains(UpstreamErrorResponse.scopeNotice)
    }
}

extension FetchFailure {
    /// Whether a parent has refused an image because it is outside the site's scope.
    var isOutsideScope: Bool {
        guard case .upstream(.refused(let response)) = self, response.isOfParent, response.status == 403
        else { return false }
        return ScopeRefusal.repository(in: response.body) != nil || ScopeRefusal.isStated(in: response.words)
    }
}
