import FoundationEssentials
import OCI
import Routing
import Upstream

/// Reads containerd's registry host directory. Unusable settings become warnings, because containerd can still
/// pull without the node.
struct ContainerdHostsReader {
    private static let nodePorts = 30000...32767

    private let listenPorts: [Int]
    private let localAddresses = NetworkInterfaces.addresses.compactMap { NetworkAddress($0) }
    private(set) var hosts = ContainerdHosts()

    /// Reads the files, which blocks.
    init(directory root: String, listenPorts: [Int]) {
        self.listenPorts = listenPorts
        for name in list(root) {
            if name == "_default" {
                hosts.defaultEntry = entry(in: "\(root)/\(name)")
            } else if let host = Self.registry(ofDirectory: name) {
                let entry = entry(in: "\(root)/\(name)")
                hosts.entries[host] = entry
            }
        }
    }

    /// containerd accepts `host_5000_` for `host:5000`.
    private static func registry(ofDirectory name: String) -> RegistryHost? {
        try? RegistryHost(name.hasSuffix("_") ? String(name.dropLast()).replacing("_", with: ":") : name)
    }

    private mutating func list(_ directory: String) -> [String] {
        hosts.paths.append(directory)
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: directory) else {
            hosts.warnings.append("ignoring \(directory): not a directory that the node's user can read")
            return []
        }
        return names.sorted()
    }

    private mutating func entry(in directory: String) -> ContainerdHosts.Entry {
        var entry = ContainerdHosts.Entry()
        let (names, file) = (list(directory), "\(directory)/hosts.toml")
        guard names.contains("hosts.toml"), let root = document(file) else {
            addCAs(names.filter { $0.hasSuffix(".crt") }, in: directory, to: &entry)
            return entry
        }
        let mirrors = (root["host"]?.fields ?? [:]).sorted {
            ($0.value.line ?? 0, $0.key) < ($1.value.line ?? 0, $1.key)
        }
        for (address, node) in mirrors {
            let table = node.fields
            guard let url = url(address, table, in: file, entry: &entry) else { continue }
            let capabilities = table["capabilities"]?.texts.map { $0.lowercased() } ?? []
            guard capabilities.isEmpty || Set(capabilities).isSuperset(of: ["pull", "resolve"]),
                table["client"] == nil, table["header"] == nil
            else {
                hosts.warnings.append(
                    "ignoring the mirror \(url.origin) in \(file): it has client or header, or lacks pull or resolve; "
                        + "to use it, add a [[registry.upstream]]")
                continue
            }
            entry.mirrors.append(url)
            addCAs(table["ca"]?.texts ?? [], in: directory, to: &entry)
        }
        if let address = root["server"]?.texts.first, !address.isEmpty {
            guard let server = url(address, root, in: file, entry: &entry) else { return entry }
            entry.server = server
        }
        addCAs(root["ca"]?.texts ?? [], in: directory, to: &entry)
        return entry
    }

    private mutating func document(_ file: String) -> [String: TOMLNode]? {
        hosts.paths.append(file)
        guard let data = FileManager.default.contents(atPath: file) else {
            hosts.warnings.append("ignoring \(file): the node's user cannot read it")
            return nil
        }
        // The parser's message is omitted because it may quote a secret header.
        let text = String(decoding: data, as: UTF8.self)
        guard var root = try? TOMLNode.parse(text).fields else {
            hosts.warnings.append("ignoring \(file): it is not valid TOML")
            return nil
        }
        // `edgenode kubernetes configure-containerd` lists the node and its NodePort between these lines.
        let lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if let begin = lines.firstIndex(where: { $0.starts(with: "# BEGIN edgenode".utf8) }),
            let end = lines[begin...].firstIndex(where: { $0.starts(with: "# END edgenode".utf8) }),
            let mirrors = root["host"]?.fields
        {
            root["host"]?.value = .table(mirrors.filter { !(begin...end).contains(($0.value.line ?? 0) - 1) })
        }
        return root
    }

    /// Returns a server's base URL, or nil if it is invalid or leads back to the node or its NodePort.
    private mutating func url(
        _ address: String, _ table: [String: TOMLNode], in file: String, entry: inout ContainerdHosts.Entry
    ) -> UpstreamURL? {
        guard let url = try? UpstreamURL(parsing: address.contains("://") ? address : "https://\(address)")
        else {
            hosts.warnings.append("ignoring an invalid URL in \(file)")
            return nil
        }
        let origin = url.origin
        let isLocal = origin.isLoopback || NetworkAddress(origin.host).map(localAddresses.contains) == true
        if isLocal, listenPorts.contains(origin.port) || Self.nodePorts.contains(origin.port) { return nil }
        if case .flag(true)? = table["skip_verify"]?.value, origin.scheme == .https {
            hosts.warnings.append("ignoring skip_verify for \(origin) in \(file); set ca instead")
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

    private mutating func addCAs(
        _ names: [String], in directory: String, to entry: inout ContainerdHosts.Entry
    ) {
        for name in names {
            let file = name.hasPrefix("/") ? name : "\(directory)/\(name)"
            hosts.paths.append(file)
            do throws(UpstreamClientError) {
                _ = try UpstreamTLS(caFiles: [file])
                if !entry.caFiles.contains(file) { entry.caFiles.append(file) }
            } catch {
                hosts.warnings.append("\(error)")
            }
        }
    }
}

extension TOMLNode {
    fileprivate var fields: [String: TOMLNode] { if case .table(let fields) = value { fields } else { [:] } }

    /// A string, or the strings of a list.
    fileprivate var texts: [String] {
        switch value {
        case .string(let text): [text]
        case .list(let nodes): nodes.flatMap(\.texts)
        default: []
        }
    }
}

extension NodeConfiguration {
    /// Returns the configuration with the current contents of `registry.containerd_hosts`. Blocks.
    package func withContainerdHosts() -> NodeConfiguration {
        var configuration = self
        configuration.registry.containerdHosts = registry.containerdHostsDirectory.map {
            ContainerdHostsReader(directory: $0, listenPorts: node.listen.map { Int($0.port) }).hosts
        }
        return configuration
    }
}
