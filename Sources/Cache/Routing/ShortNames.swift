import OCI

/// The set of registry names that have no dot or port, such as `site`. A node must know them to distinguish
/// `site/app` from a repository of the default registry.
package struct ShortNames: Sendable, Equatable {
    /// The namespace of Docker Hub's official images.
    package static let library = "library"

    private let clear: Set<String>
    private let hashed: [HashedNames]

    init(_ hosts: [RegistryHost] = [], hashed: [HashedNames] = []) {
        clear = Set(hosts.filter(\.isShort).map(\.text))
        self.hashed = hashed.filter(\.hasRegistries)
    }

    package var isEmpty: Bool { clear.isEmpty && hashed.isEmpty }

    package func contains(_ segment: Substring) -> Bool {
        if !clear.isEmpty, clear.contains(String(segment)) { return true }
        // Any member can announce hashes, so none may use them to hijack the official images on other nodes.
        return !hashed.isEmpty && segment != Self.library
            && hashed.contains { $0.contains(registry: segment) }
    }
}

extension RegistryHost {
    /// Whether clients would treat the name as the first segment of a repository.
    package var isShort: Bool { !ImageReference.isHost(text) }
}

extension String {
    /// The text before the first slash, or nil if there is no slash.
    package var firstSegment: Substring? { utf8.firstIndex(of: UInt8(ascii: "/")).map { self[..<$0] } }
}
