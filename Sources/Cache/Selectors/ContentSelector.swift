import OCI

/// A module or an image that the user names on the command line.
///
/// A module path never contains a colon, and an image name contains an at sign only before a digest. A name
/// with neither is an image if it starts with a configured registry or with an element that has no dot, as no
/// module path does. Otherwise it is a module. The prefixes `oci:`, `docker://` (skopeo) and `oci://` (helm)
/// force an image, and `go:` forces a module.
package enum ContentSelector: Sendable, Equatable {
    /// The name as written, without `go:`.
    case module(String)
    /// The name as written, without `oci:`. It is a pattern if it contains `*`.
    case image(String)

    package init(_ text: String, registries: Set<RegistryHost>) {
        let schemes = ["oci://", "oci:", "docker://"]
        if let rest = schemes.lazy.compactMap(text.removing(prefix:)).first {
            self = .image(rest)
        } else if let rest = text.removing(prefix: "go:") {
            self = .module(rest)
        } else if text.contains("@") {
            let isDigest = text.contains("@sha256:") || text.contains("@sha512:")
            self = isDigest ? .image(text) : .module(text)
        } else if text.contains(":") || !Self.startsWithDomain(text)
            || (try? RegistryHost(Self.head(text))).map(registries.contains) == true
        {
            self = .image(text)
        } else {
            self = .module(text)
        }
    }

    /// The part before the first slash.
    private static func head(_ text: String) -> Substring { text.prefix { $0 != "/" } }

    private static func startsWithDomain(_ text: String) -> Bool {
        let head = head(text)
        // A lone `*` must match all content, so it is not treated as an image name.
        return head.contains(".") || head.contains("*") && !text.contains(":")
    }
}

extension String {
    package func removing(prefix: String) -> String? {
        hasPrefix(prefix) ? String(dropFirst(prefix.count)) : nil
    }
}
