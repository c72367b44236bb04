import Support

/// Tells a denial by policy, which is final, from a refusal for scope or access (Sources/Gossip/wire-formats.md).
package enum PolicyDenial {
    /// The key in the `detail` of every registry error with the code `DENIED`. Its value is `true` or `false`.
    static let detailKey = "denied_by_policy"

    /// Parts of all messages with which release 0.5.0 and earlier refuse a pull for another reason than the policy.
    private static let earlierRefusals = [
        " is private, and no access rule ", "the access rules of this node deny ", "a rule restricts ",
        " rejected this node's credentials for ", " requires credentials for ", " only over TLS",
    ]

    /// Returns whether `body` is a node's denial by policy.
    package static func isStated(in body: [UInt8]) -> Bool {
        guard let error = RegistryErrorBody.decode(body)?.errors.first,
            error.code == RegistryError.Code.denied.rawValue
        else { return false }
        if let mark = error.detail[detailKey] { return mark == "true" }
        let message = error.message ?? ""
        return !ScopeRefusal.isStated(in: message) && !earlierRefusals.contains { message.contains($0) }
    }
}

extension RegistryError {
    package static func deniedByPolicy(_ reason: String) -> RegistryError {
        RegistryError(.forbidden, .denied, reason, detail: [PolicyDenial.detailKey: "true"])
    }
}
