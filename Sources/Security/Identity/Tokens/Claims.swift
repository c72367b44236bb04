/// The claims of a token or a UserInfo response. The members of nested objects are named with dots, such as
/// `kubernetes.io.namespace`.
package struct Claims: Sendable {
    /// Followed by the name of a claim that the provider has omitted (OpenID Connect Core, section 5.6.2).
    static let omissionPrefix = "_claim_names."
    /// Entra ID's other way to say that it has omitted `groups`.
    static let omittedGroups = "hasgroups"

    private(set) var values: [String: JSONValue] = [:]

    /// Takes milliseconds for some inputs, so the bytes must be known to come from a provider.
    package init?(parsing bytes: [UInt8]) {
        guard let object = JSONValue.object(parsing: bytes) else { return nil }
        add(object, prefix: "")
        // Some providers let people enter any address.
        if self["email_verified"]?.texts == ["false"] { values["email"] = nil }
    }

    subscript(name: String) -> JSONValue? { values[name] }

    private mutating func add(_ object: [String: JSONValue], prefix: String) {
        for (name, value) in object.sorted(by: { $0.key < $1.key })
        where !name.utf8.contains(UInt8(ascii: "=")) {
            switch value {
            case .object(let inner): add(inner, prefix: prefix + name + ".")
            case .null: break
            default: values[prefix + name] = value
            }
        }
    }

    /// Adds the claims that are missing here.
    mutating func complete(with userInfo: Claims) {
        let added = userInfo.values.filter { values[$0.key] == nil }
        values.merge(added) { own, _ in own }
        for name in added.keys { values[Self.omissionPrefix + name] = nil }
        if added["groups"] != nil { values[Self.omittedGroups] = nil }
        if self["email_verified"]?.texts == ["false"] { values["email"] = nil }
    }
}
