import Routing
import Upstream

/// The servers that a `hosts.toml` of containerd names, as far as a node can use them (docs/reference/registries.md).
package struct HostsFile: Equatable {
    /// A setting that a node cannot apply.
    package enum Omission: Equatable {
        case invalidURL
        /// The mirror has `client` or `header`, or lacks the capability `pull` or `resolve`. It is left out.
        case mirror(UpstreamOrigin)
        case skipVerify(UpstreamOrigin)
    }

    /// Its CA files are as the file names them.
    package private(set) var entry = ContainerdHosts.Entry()
    package private(set) var omissions: [Omission] = []

    package init() {}

    /// - Parameter isNode: whether a server leads back to the node. Such a server is left out.
    package init(_ root: TOMLNode, isNode: (UpstreamOrigin) -> Bool) {
        let fields = root.fields
        let mirrors = (fields["host"]?.fields ?? [:]).sorted {
            ($0.value.line ?? 0, $0.key) < ($1.value.line ?? 0, $1.key)
        }
        for (address, node) in mirrors {
            let table = node.fields
            guard let url = url(address, table, isNode: isNode) else { continue }
            guard Self.isPlain(table) else {
                omissions.append(.mirror(url.origin))
                continue
            }
            entry.mirrors.append(url)
            entry.caFiles += table["ca"]?.texts ?? []
        }
        if let address = fields["server"]?.texts.first, !address.isEmpty {
            guard let server = url(address, fields, isNode: isNode) else { return }
            entry.server = server
        }
        entry.caFiles += fields["ca"]?.texts ?? []
    }

    /// Whether a server serves tags and digests to a client that has no certificate and sends no further header.
    package static func isPlain(_ table: [String: TOMLNode]) -> Bool {
        let capabilities = table["capabilities"]?.texts.map { $0.lowercased() } ?? []
        let servesAll = capabilities.isEmpty || Set(capabilities).isSuperset(of: ["pull", "resolve"])
        return servesAll && table["client"] == nil && table["header"] == nil
    }

    /// Returns a server's base URL, or nil if it is invalid or leads back to the node.
    private mutating func url(
        _ address: String, _ table: [String: TOMLNode], isNode: (UpstreamOrigin) -> Bool
    ) -> UpstreamURL? {
        guard let url = try? UpstreamURL(parsing: address.contains("://") ? address : "https://\(address)")
        else {
            omissions.append(.invalidURL)
            return nil
        }
        let origin = url.origin
        if isNode(origin) { return nil }
        if case .flag(true)? = table["skip_verify"]?.value, origin.scheme == .https {
            omissions.append(.skipVerify(origin))
        }
        var segments = url.path.split(separator: "/")
        if segments.last == "v2" {
            segments.removeLast()
        } else if case .flag(true)? = table["override_path"]?.value {
            entry.apiRoots.insert(url)
            return url
        }
        return UpstreamURL(origin: origin, path: "/" + segments.joined(separator: "/"))
    }
}

extension TOMLNode {
    var fields: [String: TOMLNode] { if case .table(let fields) = value { fields } else { [:] } }

    /// A string, or the strings of a list.
    fileprivate var texts: [String] {
        switch value {
        case .string(let text): [text]
        case .list(let nodes): nodes.flatMap(\.texts)
        default: []
        }
    }
}

extension UpstreamOrigin {
    /// Whether the host is this machine.
    /// - Parameter addresses: those of the machine's network interfaces.
    package func isLocal(among addresses: [NetworkAddress]) -> Bool {
        isLoopback || NetworkAddress(host).map(addresses.contains) == true
    }
}
