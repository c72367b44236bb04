/// The repository part of an image's reference name in the store, extracted without parsing its components,
/// for scans over all cached content.
package struct RepositoryKey {
    /// `oci/<host>/<name>`
    package let repository: String
    package let isTag: Bool
    /// The range of the registry name in `repository`.
    private let host: Range<String.Index>

    /// Returns nil unless the name is a tag or a link of a repository.
    package init?(_ name: String) {
        let bytes = name.utf8
        guard let first = bytes.firstIndex(of: UInt8(ascii: "/")),
            // A registry may have a port.
            let slash = bytes[bytes.index(after: first)...].firstIndex(of: UInt8(ascii: "/")),
            let end = bytes[slash...].firstIndex(where: { $0 == UInt8(ascii: ":") || $0 == UInt8(ascii: "@") }
            )
        else { return nil }
        repository = String(name[..<end])
        isTag = bytes[end] == UInt8(ascii: ":")
        host = name.index(after: first)..<slash
    }

    /// The parsed repository, or nil if the name does not belong to an image.
    package var value: Repository? {
        guard repository.hasPrefix(Repository.prefix),
            let name = try? RepositoryName(repository[repository.index(after: host.upperBound)...])
        else { return nil }
        return try? Repository(RegistryHost(trusted: String(registry)), name)
    }

    /// The registry name as it appears in the store.
    package var registry: Substring { repository[host] }
}
