import Glibc
import NodeConfig
import Support

/// The image settings of containerd's CRI plugin, from `config.toml` and the files that it imports.
struct DaemonConfig {
    private static let fileLimit = 256

    let path: String
    private(set) var version = 1
    /// The entries of `config_path`, in the order in which containerd searches them.
    private(set) var hostsDirectories: [String] = []
    private(set) var sandboxImage: String?
    /// Whether there are registry settings that containerd rejects together with `config_path`.
    private var hasLegacySettings = false
    private var isCRIDisabled = false
    /// Whether containerd 2.1 pulls without its transfer service, which takes all of `config_path` as one directory.
    private var pullsLocally = false
    /// The last file with a CRI section, if it lacks `config_path`. containerd 1.x uses only that file's section.
    private var overridingFile: String?

    /// - Throws: `CommandFailure` if a file is missing, unreadable or not TOML.
    init(directory: String) throws {
        path = directory + "/config.toml"
        var (pending, seen) = ([path], Set<String>())
        while !pending.isEmpty {
            let file = pending.removeFirst()
            guard seen.insert(HostFiles.resolved(file)).inserted else { continue }
            guard seen.count <= Self.fileLimit else {
                throw CommandFailure(.badData, "\(path) imports more than \(Self.fileLimit) files")
            }
            let root: TOMLNode?
            do { root = try HostFiles.read(file).map(TOMLNode.init(bytes:)) } catch {
                throw CommandFailure(.badData, "\(file): \(error)")
            }
            guard let root else { throw CommandFailure(.noInput, "\(file) was not found") }
            guard root.members["version"]?.stringValue == nil else {
                throw CommandFailure(.badData, "\(file): version must be a number without quotes")
            }
            merge(root.members, from: file)
            pending += (root.members["imports"]?.stringValues ?? []).flatMap { Self.expand($0, in: file) }
        }
    }

    /// Returns why containerd does not read `directory`, with the remedy.
    func problem(using directory: String) -> String? {
        if isCRIDisabled {
            return
                "\(path) disables the CRI plugin, so Kubernetes uses another runtime; \(Self.otherRuntimeAdvice)"
        }
        if hostsDirectories.isEmpty {
            return "config_path is not set in \(path), so pulls can bypass edgenode; "
                + (hasLegacySettings
                    ? "move registry.mirrors and registry.configs.*.tls to hosts.toml files, " : "")
                + "set config_path = \"\(directory)\" in [plugins.\"\(Self.plugin(version))\".registry], "
                + "then restart containerd and this pod"
        }
        if !hostsDirectories.map(HostFiles.resolved).contains(HostFiles.resolved(directory)) {
            return "config_path in \(path) does not include \(directory), so pulls bypass edgenode; "
                + "set the chart value containerd.hostsDir to \(hostsDirectories[0])"
        }
        if version < 3, let overridingFile {
            return
                "containerd 1.x ignores config_path, because \(overridingFile) replaces the CRI plugin's settings; "
                + "set config_path in that file too, then restart containerd and this pod"
        }
        if hostsDirectories.count > 1, !pullsLocally {
            return "config_path in \(path) lists several directories, which containerd 2.1 ignores; "
                + "set it to \"\(directory)\" alone, then restart containerd and this pod"
        }
        return nil
    }

    static let otherRuntimeAdvice =
        "set the chart values containerd.configDir and containerd.hostsDir to the runtime's directories, "
        + "or set containerd.configure to false and use edgenode client-config"

    private static func plugin(_ version: Int) -> String {
        version >= 3 ? "io.containerd.cri.v1.images" : version == 2 ? "io.containerd.grpc.v1.cri" : "cri"
    }

    private mutating func merge(_ root: [String: TOMLNode], from file: String) {
        var fileVersion = version
        if case .integer(let number) = root["version"]?.value { fileVersion = number }
        if file == path { version = fileVersion }
        let disabled = root["disabled_plugins"]?.stringValues ?? []
        if (1...3).contains(where: { disabled.contains(Self.plugin($0)) }) { isCRIDisabled = true }
        let plugin = root["plugins"]?.members[Self.plugin(fileVersion)]?.members ?? [:]
        let sandbox = fileVersion >= 3 ? plugin["pinned_images"]?.members["sandbox"] : plugin["sandbox_image"]
        if let image = sandbox?.stringValue, !image.isEmpty { sandboxImage = image }
        let registry = plugin["registry"]?.members ?? [:]
        if let list = registry["config_path"]?.stringValue {
            hostsDirectories = list.split(separator: ":").map(String.init)
        }
        if !plugin.isEmpty { overridingFile = registry["config_path"] == nil ? file : nil }
        let pull = fileVersion >= 3 ? plugin : plugin["containerd"]?.members ?? [:]
        for key in ["use_local_image_pull", "discard_unpacked_layers"] {
            if case .flag(true) = pull[key]?.value { pullsLocally = true }
        }
        let hasTLS = registry["configs"]?.members.values.contains { $0.members["tls"] != nil } == true
        if hasTLS || registry["mirrors"]?.members.isEmpty == false { hasLegacySettings = true }
    }

    private static func expand(_ pattern: String, in file: String) -> [String] {
        let directory = file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
        let path = pattern.hasPrefix("/") ? pattern : directory + pattern
        guard pattern.contains("*") else { return [path] }
        var matches = glob_t()
        defer { globfree(&matches) }
        guard glob(path, 0, nil, &matches) == 0 else { return [] }
        return (0..<Int(matches.gl_pathc)).compactMap { matches.gl_pathv[$0].map { String(cString: $0) } }
    }
}
