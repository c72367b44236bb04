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
        let parsed = HostsFile(TOMLNode(value: .table(root)), isNode: isNode)
        hosts.warnings += parsed.omissions.map { Self.warning(for: $0, in: file) }
        entry = parsed.entry
        entry.caFiles = []
        addCAs(parsed.entry.caFiles, in: directory, to: &entry)
        return entry
    }

    private static func warning(for omission: HostsFile.Omission, in file: String) -> String {
        switch omission {
        case .invalidURL: "ignoring an invalid URL in \(file)"
        case .mirror(let origin):
            "ignoring the mirror \(origin) in \(file): it has client or header, or lacks pull or resolve; "
                + "to use it, add a [[registry.upstream]]"
        case .skipVerify(let origin): "ignoring skip_verify for \(origin) in \(file); set ca instead"
        }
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

    /// Whether a server leads back to the node or its NodePort.
    private func isNode(_ origin: UpstreamOrigin) -> Bool {
        origin.isLocal(among: localAddresses)
            && (listenPorts.contains(origin.port) || Self.nodePorts.contains(origin.port))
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
