import Glibc
import Problems
import Support

/// containerd's directory of registry settings (Sources/Node/kubernetes.md#the-sidecar). All methods block.
///
/// containerd uses only the first directory that exists for a registry: its own, then `_default`, then those in the
/// later entries of `config_path`. In that directory, a `hosts.toml` replaces the certificate files.
package struct HostsDirectory {
    static let dockerDirectory = "/etc/docker/certs.d"
    private static let fallback = "_default"
    private static let createdComment = "# edgenode created this directory."

    let path: String
    private let log: (String) -> Void
    private var caCopy: String { path + "/edgenode-ca.crt" }

    /// - Parameter log: receives a line for each changed file.
    package init(_ path: String, log: @escaping (String) -> Void = { _ in }) {
        self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
        self.log = log
    }

    /// Puts the mirrors first for all registries, also if containerd does not read the directory yet.
    /// - Parameter ca: the PEM certificates with which containerd verifies the mirrors.
    package func configure(_ mirrors: [MirrorEndpoint], ca: [UInt8]?, configDirectory: String)
        -> ContainerdReport
    {
        var report = ContainerdReport(hostsDirectory: path)
        var config: DaemonConfig?
        do { config = try DaemonConfig(directory: configDirectory) } catch { report.add([error]) }
        report.sandboxImage = config?.sandboxImage
        let problems = update(mirrors, ca: ca, config: config)
        if let obstacle = config?.problem(using: path) { report.add([obstacle]) }
        report.add(problems)
        return report
    }

    /// Adds the mirrors to the files that lack them. A file that cannot be changed safely is left as it is.
    /// - Parameter willWrite: is called before each change of a file, and throws to prevent it.
    func update(
        _ mirrors: [MirrorEndpoint], ca: [UInt8]?, config: DaemonConfig?, logins: HostLogins = HostLogins(),
        willWrite: (String) throws -> Void = { _ in }
    ) -> [Problem] {
        var problems: [Problem] = []
        var usable: [MirrorEndpoint] = []
        for mirror in mirrors where !usable.contains(mirror) {
            if mirror.isIPv6, config?.version ?? 1 < 3 {
                problems.append(Problem(.containerdMirrorUnusable, subject: "\(mirror.origin)"))
            } else {
                usable.append(mirror)
            }
        }
        do {
            try HostFiles.createDirectory(path)
            // containerd fails every pull while a CA file is missing, so it gets a copy that outlives the pod.
            if let ca, (try? HostFiles.read(caCopy)) != ca {
                try willWrite(caCopy)
                try HostFiles.write(ca, to: caCopy)
            }
            let caFile = ca.map { _ in caCopy }
            let sources = try certificateSources(config?.hostsDirectories ?? [], problems: &problems)
            // `_default` is last, because it hides the directories that are not converted yet.
            for name in sources.keys.sorted().filter({ $0 != Self.fallback }) + [Self.fallback] {
                guard let source = sources[name] else { continue }
                do {
                    try add(
                        usable, to: name, certificatesIn: source, caFile: caFile,
                        proofs: logins.proofs(for: file(name)), willWrite: willWrite)
                } catch let problem as Problem {
                    problems.append(problem)
                } catch {
                    problems.append(
                        Problem(.containerdHostsFileUnchanged, subject: file(name), ["reason": "\(error)"]))
                }
            }
        } catch {
            problems.append(error as? Problem ?? Problem(.containerdSetupFailed, ["reason": "\(error)"]))
        }
        return problems
    }

    /// Removes the managed blocks, and the files that `client-config` wrote for `mirrors`.
    /// - Returns: the failures.
    package func restore(_ mirrors: [MirrorEndpoint]) throws -> [String] {
        guard HostFiles.exists(path) else { return [] }
        var failures: [String] = []
        for name in try HostFiles.subdirectories(of: path) {
            do { try remove(mirrors, from: name) } catch {
                failures.append("cannot restore \(file(name)): \(error)")
            }
        }
        if failures.isEmpty { try HostFiles.remove(caCopy) }
        return failures
    }

    /// Whether a file has the block, which stays until the chart is uninstalled.
    var hasBlocks: Bool { ((try? HostFiles.subdirectories(of: path)) ?? []).contains(where: hasBlock) }

    /// Whether the registries without a directory of their own have the mirrors.
    var coversOtherRegistries: Bool { hasBlock(Self.fallback) }

    /// Returns a problem for each file that lacks the block or cannot be read.
    func missingMirrors() -> [Problem] {
        let names: [String]
        do { names = try HostFiles.subdirectories(of: path) } catch {
            return [Problem(.containerdHostsUnreadable, subject: path, ["reason": "\(error)"])]
        }
        return Set(names + [Self.fallback]).sorted().map(file).compactMap { file in
            do {
                let hosts = try HostsFile(HostFiles.read(file) ?? [])
                let isFromClientConfig = hosts.original.starts(with: "# \(file)\n".utf8)
                guard hosts.block == nil, !isFromClientConfig else { return nil }
                return Problem(.containerdMirrorsMissing, subject: file)
            } catch {
                return Problem(.containerdHostsUnreadable, subject: file, ["reason": "\(error)"])
            }
        }
    }

    private func hasBlock(_ name: String) -> Bool {
        (try? HostsFile(HostFiles.read(file(name)) ?? []))?.block != nil
    }

    private func file(_ name: String) -> String { "\(path)/\(name)/hosts.toml" }

    /// Returns the registries to configure, each with the directory of its certificate files.
    private func certificateSources(_ searchPath: [String], problems: inout [Problem]) throws -> [String:
        String]
    {
        var sources: [String: String] = [:]
        var created: Set<String> = []
        for name in try HostFiles.subdirectories(of: path) {
            sources[name] = "\(path)/\(name)"
            let block = (try? HostsFile(HostFiles.read(file(name)) ?? []))?.block ?? []
            if block.contains(Self.createdComment) { created.insert(name) }
        }
        guard sources[Self.fallback] == nil || created.contains(Self.fallback) else { return sources }
        let docker = Self.dockerDirectory
        // Without a config_path, nerdctl still searches both directories.
        let later =
            searchPath.isEmpty && path == "/etc/containerd/certs.d"
            ? [docker] : searchPath.drop { HostFiles.resolved($0) != HostFiles.resolved(path) }.dropFirst()
        var hidden: [String] = []
        for root in later {
            guard HostFiles.exists(root) else {
                // Callers make sure that they see Docker's directory. Any other may exist on the host.
                if root != docker { hidden.append(root) }
                continue
            }
            for name in try HostFiles.subdirectories(of: root) {
                guard created.remove(name) != nil || sources[name] == nil else { continue }
                if HostFiles.exists("\(root)/\(name)/hosts.toml") {
                    hidden.append("\(root)/\(name)")
                } else {
                    sources[name] = "\(root)/\(name)"
                }
            }
        }
        if hidden.isEmpty {
            sources[Self.fallback] = sources[Self.fallback] ?? "\(path)/\(Self.fallback)"
        } else {
            sources[Self.fallback] = nil
            try remove([], from: Self.fallback)
            problems.append(
                Problem(
                    .containerdSettingsHidden, subject: file(Self.fallback),
                    ["hidden": hidden.joined(separator: ", "), "directory": path]))
        }
        return sources
    }

    private func add(
        _ mirrors: [MirrorEndpoint], to name: String, certificatesIn source: String, caFile: String?,
        proofs: [String], willWrite: (String) throws -> Void
    ) throws {
        let directory = "\(path)/\(name)"
        let current = try HostFiles.read(file(name)) ?? []
        let hosts = try HostsFile(current)
        let isNew = !HostFiles.exists(directory)
        var comments =
            isNew || hosts.block?.contains(Self.createdComment) == true ? [Self.createdComment] : []
        // A proof gives access to private images, so only the file's owner may read it.
        let originalMode = hosts.originalMode ?? HostFiles.mode(of: file(name))
        let mode = proofs.isEmpty ? originalMode : originalMode & 0o700
        if mode != originalMode { comments.append(HostsFile.comment(originalMode: originalMode)) }
        let bytes = try hosts.adding(
            mirrors, caFile: caFile,
            certificates: try Self.certificateKeys(
                in: source, prefix: source == directory ? "" : source + "/"),
            comments: comments, proofs: proofs)
        guard bytes != current || mode != HostFiles.mode(of: file(name)) else { return }
        try willWrite(file(name))
        if isNew {
            // An empty directory that a crash left behind would hide other settings.
            let staging = path + "/.edgenode-new"
            try HostFiles.createDirectory(staging)
            try HostFiles.write(bytes, to: staging + "/hosts.toml", mode: mode)
            guard rename(staging, directory) == 0 else {
                throw CommandFailure(.cannotCreate, ErrorMessage.system(errno))
            }
        } else {
            // A distribution may have rewritten the file meanwhile. The next pass sees its version.
            guard try HostFiles.read(file(name)) ?? [] == current else { return }
            try HostFiles.write(bytes, to: file(name), mode: mode)
        }
        log("added the mirrors to \(file(name))")
    }

    private func remove(_ mirrors: [MirrorEndpoint], from name: String) throws {
        let file = file(name)
        // `configure` does not change a dangling link either.
        guard HostFiles.exists(file), let current = try HostFiles.read(file) else { return }
        let hosts = try HostsFile(current)
        let certificates = try Self.certificateKeys(in: "\(path)/\(name)", prefix: "")
        // A backup means that client-config replaced a file of the administrator's.
        let isGenerated =
            hosts.isFromClientConfig(at: file, for: mirrors, certificates: certificates)
            && !HostFiles.exists(file + ".old")
        let isLink = HostFiles.resolved(file) != HostFiles.resolved("\(path)/\(name)") + "/hosts.toml"
        if !isLink, isGenerated || hosts.block != nil && hosts.original.isEmpty {
            try HostFiles.remove(file)
            if isGenerated || hosts.block?.contains(Self.createdComment) == true { rmdir("\(path)/\(name)") }
            return log("removed \(file)")
        }
        if hosts.block != nil {
            try HostFiles.write(hosts.restored, to: file, mode: hosts.originalMode)
            log("restored \(file)")
        }
        if hosts.refers(to: mirrors) {
            log("\(file) lists the node among other settings; remove that entry by hand")
        }
    }

    private static func certificateKeys(in directory: String, prefix: String) throws -> [(
        key: String, line: String
    )] {
        guard HostFiles.exists(directory) else { return [] }
        let names = try HostFiles.names(in: directory).filter { !HostFiles.exists("\(directory)/\($0)/") }
        return HostsEditor.certificateKeys(for: names.map { prefix + $0 })
    }
}
