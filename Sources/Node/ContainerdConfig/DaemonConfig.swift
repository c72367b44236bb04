import Glibc
import NodeConfig
import Problems
import Support

/// The image settings of containerd's CRI plugin, from its configuration file and the files that it imports.
package struct DaemonConfig {
    private static let fileLimit = 256

    let path: String
    /// The files that were read, in order.
    private(set) var files: [String] = []
    /// Whether k0s generates the file from its drop-in files.
    private(set) var isManagedByK0s = false
    /// Nil unless `isManagedByK0s`.
    private(set) var k0s: K0sSettings?
    package private(set) var version = 1
    /// The entries of `config_path`, in the order in which containerd searches them.
    package private(set) var hostsDirectories: [String] = []
    private(set) var sandboxImage: String?
    /// The `auth` table of each host.
    private(set) var logins: [String: [String: TOMLNode]] = [:]
    /// The registry settings that containerd rejects together with `config_path`, by their files.
    package private(set) var legacySettings: [String: LegacyMirrors] = [:]
    package private(set) var isCRIDisabled = false
    /// Whether containerd 2.1 pulls without its transfer service, which takes all of `config_path` as one directory.
    private var pullsLocally = false
    /// The last file with a CRI section, if it lacks `config_path`. containerd 1.x uses only that file's section.
    package private(set) var overridingFile: String?
    /// The last file with a CRI section.
    package private(set) var lastCRIFile: String?

    /// Returns the configuration file in `directory`. k0s, MicroK8s and Talos name it `containerd.toml`.
    static func file(in directory: String) -> String {
        let candidates = [directory + "/config.toml", directory + "/containerd.toml"]
        return candidates.first(where: HostFiles.exists) ?? candidates[0]
    }

    /// - Throws: if a file is missing, unreadable or not TOML.
    init(directory: String) throws(Problem) {
        try self.init(path: Self.file(in: directory), read: HostFiles.read, expand: Self.matches)
    }

    /// - Parameters:
    ///   - read: returns a file, or nil if it does not exist.
    ///   - expand: returns the paths that match a pattern.
    package init(path: String, read: (String) throws -> [UInt8]?, expand: (String) -> [String])
        throws(Problem)
    {
        self.path = path
        var pending = [path]
        var seen = Set<String>()
        while !pending.isEmpty {
            let file = pending.removeFirst()
            guard seen.insert(HostFiles.resolved(file)).inserted else { continue }
            guard seen.count <= Self.fileLimit else {
                let reason = "it imports more than \(Self.fileLimit) files"
                throw Problem(.containerdConfigInvalid, subject: path, ["reason": reason])
            }
            let root = try load(file, read: read)
            files.append(file)
            merge(root, from: file)
            for pattern in root["imports"]?.stringValues ?? [] {
                // k0s 1.35 merges its drop-in files into this file, whose directory also has containerd's socket.
                let isMerged = isManagedByK0s && pattern.hasSuffix("/containerd-cri.toml")
                let imported = Self.absolute(isMerged ? "containerd.d/*.toml" : pattern, in: file)
                pending += imported.contains("*") ? expand(imported) : [imported]
            }
        }
    }

    private mutating func load(_ file: String, read: (String) throws -> [UInt8]?) throws(Problem) -> [String:
        TOMLNode]
    {
        let root: TOMLNode?
        do {
            let bytes = try read(file)
            if file == path { isManagedByK0s = bytes.map(K0sSettings.isManaged) ?? false }
            root = try bytes.map(TOMLNode.init(bytes:))
        } catch {
            throw Problem(.containerdConfigInvalid, subject: file, ["reason": "\(error)"])
        }
        guard let root else {
            throw file == path
                ? Problem(.containerdConfigMissing, subject: file)
                : Problem(.containerdImportMissing, subject: file)
        }
        guard root.members["version"]?.stringValue == nil else {
            let reason = "version must be a number without quotes"
            throw Problem(.containerdConfigInvalid, subject: file, ["reason": reason])
        }
        return root.members
    }

    /// Returns why containerd does not read `directory`.
    func problem(using directory: String) -> Problem? {
        if isCRIDisabled { return Problem(.containerdCRIDisabled, subject: path) }
        guard let listed = hostsDirectories.first else {
            let hasLegacySettings = !legacySettings.isEmpty
            if let k0s, !hasLegacySettings { return k0s.missingLines(for: directory) }
            let plugin = Self.plugin(version)
            return hasLegacySettings
                ? Problem(
                    .containerdLegacySettings, subject: path, ["directory": directory, "plugin": plugin])
                : Problem(.containerdPathUnset, subject: path, ["directory": directory, "plugin": plugin])
        }
        if !hostsDirectories.map(HostFiles.resolved).contains(HostFiles.resolved(directory)) {
            return Problem(
                .containerdPathElsewhere, subject: path, ["directory": directory, "listed": listed])
        }
        if version < 3, !isManagedByK0s, let overridingFile {
            return Problem(.containerdPathOverridden, subject: overridingFile)
        }
        if hostsDirectories.count > 1, !pullsLocally {
            return Problem(.containerdPathList, subject: path, ["directory": directory])
        }
        return nil
    }

    package static func plugin(_ version: Int) -> String {
        version >= 3 ? "io.containerd.cri.v1.images" : version == 2 ? "io.containerd.grpc.v1.cri" : "cri"
    }

    private mutating func merge(_ root: [String: TOMLNode], from file: String) {
        var fileVersion = version
        if case .integer(let number) = root["version"]?.value { fileVersion = number }
        if file == path {
            version = fileVersion
            if isManagedByK0s { k0s = K0sSettings(path: path, version: version) }
        } else if isManagedByK0s {
            k0s?.add(dropIn: root, from: file)
            // Each version of k0s accepts only its own format.
            fileVersion = version
        }
        let disabled = root["disabled_plugins"]?.stringValues ?? []
        if (1...3).contains(where: { disabled.contains(Self.plugin($0)) }) { isCRIDisabled = true }
        let plugin = root["plugins"]?.members[Self.plugin(fileVersion)]?.members ?? [:]
        let sandbox = fileVersion >= 3 ? plugin["pinned_images"]?.members["sandbox"] : plugin["sandbox_image"]
        if let image = sandbox?.stringValue, !image.isEmpty { sandboxImage = image }
        let registry = plugin["registry"]?.members ?? [:]
        if let list = registry["config_path"]?.stringValue {
            hostsDirectories = list.split(separator: ":").map(String.init)
        }
        if !plugin.isEmpty {
            lastCRIFile = file
            overridingFile = registry["config_path"] == nil ? file : nil
        }
        let pull = fileVersion >= 3 ? plugin : plugin["containerd"]?.members ?? [:]
        for key in ["use_local_image_pull", "discard_unpacked_layers"] {
            if case .flag(true) = pull[key]?.value { pullsLocally = true }
        }
        for (host, table) in registry["configs"]?.members ?? [:] {
            if let auth = table.members["auth"] { logins[host] = auth.members }
        }
        // The deprecated form, whose keys are URLs.
        for (url, auth) in registry["auths"]?.members ?? [:] { logins[url] = auth.members }
        legacySettings[file] = LegacyMirrors(registry: registry)
    }

    private static func absolute(_ pattern: String, in file: String) -> String {
        let directory = file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
        return pattern.hasPrefix("/") ? pattern : directory + pattern
    }

    private static func matches(of pattern: String) -> [String] {
        var matches = glob_t()
        defer { globfree(&matches) }
        guard glob(pattern, 0, nil, &matches) == 0 else { return [] }
        return (0..<Int(matches.gl_pathc)).compactMap { matches.gl_pathv[$0].map { String(cString: $0) } }
    }
}
