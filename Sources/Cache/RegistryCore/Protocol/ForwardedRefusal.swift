import PullThrough
import Support
import Upstream

/// Tells a registry's refusal that a parent only passes on from the parent's own (Sources/Fleet/wire-formats.md).
enum ForwardedRefusal {
    /// The key in the `detail` of a registry error. Its value is the registry's status.
    static let detailKey = "upstream_status"
}

extension FetchFailure {
    /// Whether a parent has refused the request by its own rules, or may have.
    package var isDenialOfParent: Bool {
        guard case .upstream(.refused(let response)) = self, response.isOfParent,
            !response.isRefusalOfAnonymous
        else { return false }
        return RegistryErrorBody.decode(response.body)?.errors.first?.detail[ForwardedRefusal.detailKey]
            == nil
    }
}

extension RegistryError {
    /// Whether this node or a parent has denied the request, and does not only pass on a registry's refusal.
    package var isOwnDenial: Bool { code == .denied && detail[ForwardedRefusal.detailKey] == nil }
}
