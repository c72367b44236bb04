import OCI
import Support

/// A request of the OCI distribution specification, parsed once from path and query. `RegistryDirectory`
/// resolves its path to a repository.
package struct RegistryRequest: Sendable, Equatable {
    package enum Endpoint: Sendable, Equatable {
        /// `/v2/`
        case base
        /// `/v2/_catalog`
        case catalog(Pagination)
        case manifest(ManifestReference)
        case blob(Digest)
        case tags(Pagination)
        /// Filtered by these artifact types, or unfiltered if the list is empty.
        case referrers(Digest, artifactTypes: [String])
    }

    package let endpoint: Endpoint
    /// The repository name from the path, including the registry if the client put it there. Empty for the
    /// base and catalog endpoints.
    package let path: String
    /// The `?ns=` parameter: the registry for which this node is used as a mirror.
    package let namespace: String?

    /// The maximum length of a query value, in bytes.
    private static let valueLimit = 512

    package init(_ endpoint: Endpoint, path: String, namespace: String?) {
        (self.endpoint, self.path, self.namespace) = (endpoint, path, namespace)
    }

    /// The registry goes in the path if it has the form of a host name, which gives the most helpful errors.
    package init(_ endpoint: Endpoint, in repository: Repository) {
        let isHost = ImageReference.isHost(repository.registry.text)
        self.init(
            endpoint, path: isHost ? "\(repository)" : "\(repository.name)",
            namespace: isHost ? nil : repository.registry.text)
    }

    /// - Parameters:
    ///   - target: the path, still percent-encoded.
    ///   - query: the text after the `?`.
    /// - Throws: the `RegistryError` that the specification prescribes for a malformed request.
    package init(target: String, query: String?) throws(RegistryError) {
        let path = try Self.path(of: target)
        let fields = try query.map(Self.fields) ?? [:]
        namespace = fields["ns"].flatMap { $0.isEmpty ? nil : $0 }
        // Compare bytes: comparing characters costs more than the rest of a cache hit.
        guard path.utf8.starts(with: "/v2".utf8) else { throw .unknownEndpoint }
        let rest = path[path.utf8.index(path.startIndex, offsetBy: 3)...]
        if rest.isEmpty || rest == "/" {
            (endpoint, self.path) = (.base, "")
            return
        }
        if rest == "/_catalog" {
            (endpoint, self.path) = (.catalog(try Pagination(fields)), "")
            return
        }
        // A name may contain any of the keywords below, so the path is parsed from its end.
        guard rest.utf8.first == UInt8(ascii: "/"), let (before, last) = Self.split(rest.dropFirst()) else {
            throw .unknownEndpoint
        }
        let (name, word) = Self.split(before) ?? ("", before)
        switch (word, last) {
        case ("tags", "list"): endpoint = .tags(try Pagination(fields))
        case ("manifests", _): endpoint = .manifest(try Self.reference(last))
        case ("blobs", "uploads"), ("uploads", _):
            throw .noUpload
        case ("blobs", _): endpoint = .blob(try Self.digest(last))
        case ("referrers", _):
            // containerd sends one parameter per type.
            let types = try query.map { query throws(RegistryError) in
                try Self.values("artifactType", of: query)
            }
            endpoint = .referrers(try Self.digest(last), artifactTypes: types ?? [])
        default: throw .unknownEndpoint
        }
        self.path = String(name)
    }

    private static func path(of target: String) throws(RegistryError) -> String {
        guard target.utf8.contains(UInt8(ascii: "%")) else { return target }
        guard let path = decoded(target[...]) else {
            throw RegistryError(.badRequest, .nameInvalid, "the path is not UTF-8")
        }
        return path
    }

    /// Splits the text at its last slash. Returns nil if there is none.
    private static func split(_ text: Substring) -> (Substring, Substring)? {
        text.utf8.lastIndex(of: UInt8(ascii: "/")).map { slash in
            (text[..<slash], text[text.utf8.index(after: slash)...])
        }
    }

    private static func reference(_ text: Substring) throws(RegistryError) -> ManifestReference {
        do throws(RegistryNameError) { return try ManifestReference(parsing: text) } catch {
            switch error {
            case .digest(let wrong): throw RegistryError(.badRequest, .digestInvalid, "\(wrong)")
            // An invalid tag is reported as an unknown manifest, which clients understand.
            default: throw RegistryError(.notFound, .manifestUnknown, "\(error)")
            }
        }
    }

    package static func digest(_ text: Substring) throws(RegistryError) -> Digest {
        do throws(DigestError) { return try Digest(parsing: text) } catch {
            throw RegistryError(.badRequest, .digestInvalid, "\(error)")
        }
    }

    /// Returns the query parameters, keeping the first value of each name.
    private static func fields(_ query: String) throws(RegistryError) -> [String: String] {
        Dictionary(try all(of: query), uniquingKeysWith: { first, _ in first })
    }

    private static func values(_ name: String, of query: String) throws(RegistryError) -> [String] {
        try all(of: query).filter { $0.0 == name && !$0.1.isEmpty }.map(\.1)
    }

    /// Returns all query parameters. `+` is literal, because media types contain it and no value here
    /// contains spaces.
    package static func all(of query: String) throws(RegistryError) -> [(String, String)] {
        var fields: [(String, String)] = []
        for field in query.split(separator: "&") {
            let parts = field.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let value = parts.count == 2 ? parts[1] : ""
            guard let name = decoded(parts[0]), let text = decoded(value), text.utf8.count <= valueLimit
            else {
                throw RegistryError(
                    .badRequest, .unsupported,
                    "the query parameter \(QuotedText(field)) is not UTF-8 or is longer than \(valueLimit) bytes"
                )
            }
            fields.append((name, text))
        }
        return fields
    }

    private static func decoded(_ text: Substring) -> String? {
        PercentEncoding.decode(text).flatMap { String(validating: $0, as: UTF8.self) }
    }
}
