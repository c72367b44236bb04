import FoundationEssentials
import Glibc
import NodeConfig
import Problems
import Support

/// A copy of the hosts directory for `registry.containerd_hosts`, because the node's user may not be allowed to read the
/// original. It has the servers, mirrors and CA certificates, but no keys or headers. All methods block.
struct HostsCopy {
    private let mirrors: [MirrorEndpoint]
    /// The contents of each registry's files.
    private var directories: [String: [String: [UInt8]]] = [:]
    /// The CA files that were needed.
    private(set) var caFiles: [String] = []
    private(set) var problems: [Problem] = []

    /// Reads the original.
    /// - Parameter mirrors: the node's own addresses, which are left out.
    init(of root: String, mirrors: [MirrorEndpoint]) throws {
        self.mirrors = mirrors
        for name in try HostFiles.subdirectories(of: root) {
            directories[name] = [:]
            let directory = "\(root)/\(name)"
            // `HostsDirectory` reports invalid files.
            guard let bytes = try? HostFiles.read(directory + "/hosts.toml"),
                let file = try? TOMLNode(bytes: bytes)
            else { continue }
            var lines =
                file.members["server"]?.stringValue.map { ["server = \(StringLiteral.quoted($0))"] } ?? []
            lines += keys(of: file.members, registry: name, in: directory)
            let hosts = (file.members["host"]?.members ?? [:]).sorted {
                ($0.value.line ?? 0, $0.key) < ($1.value.line ?? 0, $1.key)
            }
            for (url, host) in hosts where isUsable(url, host.members) {
                lines.append("[host.\(StringLiteral.quoted(url))]")
                var table = host.members
                let server = file.members["server"]?.stringValue ?? LoginSyntax.registry(ofDirectory: name)
                // The node skips a mirror with headers, but it gets the login of the registry's own server.
                if table["header"]?.members.count == 1, LoginSyntax.secret(ofHeaderIn: table) != nil,
                    LoginSyntax.server(url) == server.flatMap(LoginSyntax.server)
                {
                    table["header"] = nil
                }
                lines += keys(of: table, registry: name, in: directory)
            }
            directories[name]?["hosts.toml"] = lines.flatMap { ($0 + "\n").utf8 }
        }
    }

    /// Makes the directory equal to the copy, and changes only what differs.
    func write(to root: String) throws {
        try HostFiles.createDirectory(root)
        var hasChanged = false
        for (name, files) in directories {
            let directory = "\(root)/\(name)"
            try HostFiles.createDirectory(directory)
            // Certificates precede the hosts.toml that names them.
            for (file, bytes) in files.sorted(by: { $0.key < $1.key }) {
                if try HostFiles.update("\(directory)/\(file)", to: bytes) { hasChanged = true }
            }
            for file in try HostFiles.names(in: directory) where files[file] == nil {
                try HostFiles.remove("\(directory)/\(file)")
            }
        }
        for name in try HostFiles.subdirectories(of: root) where directories[name] == nil {
            try FileManager.default.removeItem(atPath: "\(root)/\(name)")
        }
        // The node always watches the root, but a new file only after it has read it.
        if hasChanged { utimes(root, nil) }
    }

    /// The node cannot apply `rewrite`, an extension of K3s. A loopback mirror with a client certificate is the registry
    /// that K3s embeds, which has only what the cluster's machines have.
    private func isUsable(_ url: String, _ table: [String: TOMLNode]) -> Bool {
        let isEmbedded = table["client"] != nil && (try? MirrorEndpoint(url))?.origin.isLoopback == true
        return !isEmbedded && table["rewrite"] == nil && !mirrors.contains { $0.matches(url) }
    }

    private mutating func keys(of table: [String: TOMLNode], registry: String, in directory: String)
        -> [String]
    {
        var lines: [String] = []
        for key in ["override_path", "skip_verify"] {
            if case .flag(true) = table[key]?.value { lines.append("\(key) = true") }
        }
        // The node only needs to know that they exist.
        lines += ["client", "header"].filter { table[$0] != nil }.map { "\($0) = []" }
        var copies: [String] = []
        for name in table["ca"].map({ $0.stringValue.map { [$0] } ?? $0.stringValues }) ?? [] {
            let file = name.hasPrefix("/") ? name : "\(directory)/\(name)"
            caFiles.append(file)
            if let bytes = try? HostFiles.read(file) {
                let copy = "ca-\(directories[registry]?.count ?? 0).crt"
                directories[registry]?[copy] = Self.certificates(in: bytes)
                copies.append(copy)
            } else if table["client"] == nil {
                problems.append(
                    Problem(.containerdCAUnreadable, subject: file, ["file": "\(directory)/hosts.toml"]))
            }
        }
        for (key, values) in [("capabilities", table["capabilities"]?.stringValues ?? []), ("ca", copies)]
        where !values.isEmpty {
            lines.append("\(key) = \(HostsEditor.list(values))")
        }
        return lines
    }

    /// Returns only the certificates of a PEM file, which may also contain a private key.
    private static func certificates(in pem: [UInt8]) -> [UInt8] {
        var result: [UInt8] = []
        var isInside = false
        for line in pem.split(separator: UInt8(ascii: "\n")) {
            if line.starts(with: "-----BEGIN".utf8) {
                isInside = line.starts(with: "-----BEGIN CERTIFICATE-".utf8)
            }
            if isInside { result += line + [UInt8(ascii: "\n")] }
            if line.starts(with: "-----END".utf8) { isInside = false }
        }
        return result
    }
}
