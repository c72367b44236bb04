import Certificates
import FoundationEssentials
import Glibc
import Gossip
import HTTPFront
import NIOCore
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import Problems
import StatusModel
import Support

/// The checks of the machine: data directory, disk, key, clock and addresses. They need no running node.
package struct MachineChecks {
    /// With fewer free bytes, a disk is full whatever the settings are.
    private static let leastFree: Int64 = 1 << 20
    /// With this many free bytes, a disk is not full, however large the reserve is.
    private static let ampleFree: Int64 = 512 << 20

    private let configuration: NodeConfiguration
    package init(configuration: NodeConfiguration) { self.configuration = configuration }

    package var folder: DataDirectory { DataDirectory(configuration.node.dataDirectory) }

    /// Runs the checks that both `edgenode doctor` and a running node perform. Blocks.
    /// - Parameter served: the certificate that the running node serves, if it is known.
    package func all(served: ServedCertificate? = nil) -> (key: NodeKey?, findings: [Finding]) {
        let (key, ofKey) = self.key()
        return (key, disk() + ofKey + clock(served: served) + git())
    }

    /// Checks the data directory and the free space on its disk.
    package func disk() -> [Finding] {
        var status = stat()
        guard stat(folder.path, &status) == 0 else {
            return [
                .warning(
                    "data folder", "\(folder.path) does not exist yet; the node creates it on first start")
            ]
        }
        if folder.isReadOnly { return [.bad("disk", raising: Problem(.diskReadOnly, subject: folder.path))] }
        guard access(folder.path, R_OK | W_OK | X_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            return [
                .bad(
                    "data folder", "\(folder.path) is not writable by this user: \(reason)",
                    "run this command with sudo, or set node.data_dir"
                ).raising(Problem(.dataDirectoryUnwritable, subject: folder.path, ["reason": reason]))
            ]
        }
        var findings: [Finding] = []
        if status.st_mode & 0o002 != 0 {
            findings.append(
                .bad("data folder", raising: Problem(.dataDirectoryExposed, subject: folder.path)))
        }
        var space = statvfs()
        guard statvfs(folder.path, &space) == 0 else { return findings }
        let unit = Int64(space.f_frsize)
        findings.append(room(free: Int64(space.f_bavail) * unit, of: Int64(space.f_blocks) * unit))
        if space.f_files > 0, space.f_favail * 50 < space.f_files {
            findings.append(.bad("disk", raising: Problem(.diskInodesLow)))
        }
        return findings
    }

    private func room(free: Int64, of total: Int64) -> Finding {
        let room = "\(ByteSize.rounded(free)) of \(ByteSize.rounded(total)) free for \(folder.path)"
        let reserved = configuration.store.reservedFree.bytes(of: total)
        let full = Problem(.diskFull, subject: folder.path)
        func low(_ setting: String) -> Problem {
            Problem(.diskLow, subject: folder.path, ["setting": setting])
        }
        let isGuaranteed = configuration.store.guaranteedSize.bytes(of: total) > 0
        if !isGuaranteed, free < reserved {
            // A store that is full by design ends near its reserve, and only other data takes half of that.
            let isFull = free < max(Self.leastFree, min(reserved / 2, Self.ampleFree))
            return .bad(
                "disk", "\(room): less than store.reserved_free, so nothing new is cached", fullDiskRemedy
            )
            .raising(isFull ? full : low("store.reserved_free"))
        }
        if total > 0, free < Self.leastFree {
            return .bad("disk", "\(room): the disk is full", "free disk space").raising(full)
        }
        if isGuaranteed {
            // The reserve is in use by design.
            guard free < min(reserved, configuration.store.minimumFree.bytes(of: total)) else {
                return .good("disk", room)
            }
            return .warning(
                "disk", "\(room): less than store.minimum_free, so only pinned content is kept",
                "free disk space, or move the data directory to a dedicated volume"
            ).raising(low("store.minimum_free"))
        }
        if free < reserved * 2 || free * 20 < total {
            return .warning(
                "disk", room, "the store evicts content when free space falls to store.reserved_free")
        }
        return .good("disk", configuration.storeConfiguration.reserveNote.map { "\(room); \($0)" } ?? room)
    }

    private var fullDiskRemedy: String {
        if let site = configuration.enrollment?.profile.site.name {
            return "free disk space, or give the store a share of the reserve: at the head office, run "
                + "edgenode site config \(ShellText.argument(site)) --set store.guaranteed_size=SIZE"
        }
        return !configuration.hostsContent
            ? "free disk space, remove pins, or lower store.reserved_free and reload the node"
            : "free disk space, lower store.reserved_free and reload the node, or delete old releases with a "
                + "retention rule (docs/hosting/hosting.md#retention)"
    }

    /// Checks that git is installed if `[[go.git]]` needs it.
    package func git(path: String? = ProcessInfo.processInfo.environment["PATH"]) -> [Finding] {
        guard !configuration.go.git.isEmpty else { return [] }
        let locations = (path ?? "/usr/bin:/bin").split(separator: ":").map { "\($0)/git" }
        if let location = locations.first(where: { access($0, X_OK) == 0 }) {
            return [.good("git", location)]
        }
        return [.bad("git", raising: Problem(.gitMissing))]
    }

    /// Checks the node's key. The returned key is nil if it does not exist yet or is unusable.
    package func key() -> (NodeKey?, [Finding]) {
        let files = IdentityFiles(folder)
        guard access(folder.key, F_OK) == 0 || files.keyBytes != nil else {
            return (nil, [.warning("key", "no key yet; the node creates one on first start")])
        }
        do {
            let key = try files.loadKey()
            var status = stat()
            let isShared = stat(folder.key, &status) == 0 && status.st_mode & 0o070 != 0
            let damage = files.damage.map {
                Finding.warning(
                    "key", "\($0), so the node uses its copy",
                    "a running node repairs it within an hour; check the disk")
            }
            return (
                key,
                [.good("key", "\(key.id), readable only by its owner" + (isShared ? " and its group" : ""))]
                    + damage
            )
        } catch {
            let finding = Finding.bad(
                "key", "\(error)", "if the file is missing, `edgenode key` creates a new key")
            return (nil, [finding.raising(Problem(.nodeKeyUnusable, ["reason": "\(error)"]))])
        }
    }

    /// Checks the system clock against the build date and the last persisted time, and then the TLS
    /// certificate against the clock.
    /// - Parameter served: the certificate that the running node serves, or nil if no node is running.
    package func clock(_ wall: Date = Date(), served: ServedCertificate? = nil) -> [Finding] {
        let shown = wall.ISO8601Format()
        func setBack(before time: String) -> [Finding] {
            let problem = Problem(.clockSetBack)
            return [
                .bad("clock", "the system time \(shown) is before \(time)", problem.remedy).raising(problem)
            ]
        }
        guard wall >= TrustedClock.build else { return setBack(before: "this version's build date") }
        if let kept = keptTime(), kept.timeIntervalSince(wall) > 60 {
            return setBack(
                before:
                    "\(kept.ISO8601Format()), a time that this node recorded earlier; the clock may have been set back"
            )
        }
        return [.good("clock", shown)] + certificate(wall, served)
    }

    /// Checks the HTTP server's certificate and key. Returns no findings for plain HTTP.
    private func certificate(_ wall: Date, _ served: ServedCertificate?) -> [Finding] {
        guard let tls = configuration.servedTLS else { return [] }
        let hasHeadOfficeCertificate = configuration.enrollment?.certificate != nil
        let issuer = hasHeadOfficeCertificate ? "the head office" : "the member with the cluster role issuer"
        let remedy =
            configuration.tls == nil
            ? "the node renews it while it runs and reaches \(issuer)"
            : "install a new certificate at \(tls.certificateFile)"
                + (served == nil ? " before the node starts" : ": the node reloads it within seconds")
        var findings: [Finding] = []
        do {
            try tls.check()
            let saved = try ServedCertificate(tls)
            if let served, served != saved {
                findings.append(
                    .warning(
                        "TLS certificate",
                        "the node serves a different certificate than the one in \(tls.certificateFile)",
                        "run edgenode reload; the node's log explains why the file was not loaded"))
            }
            findings.append(Self.expiry(of: served ?? saved, wall, remedy))
        } catch {
            findings.append(.bad("TLS certificate", "\(error)"))
            if let served { findings.append(Self.expiry(of: served, wall, remedy)) }
        }
        if configuration.tls == nil, configuration.servedCertificate != nil {
            // Most machines have addresses that no client uses, so those count only if nothing else is covered.
            let isLocalOnly = Set(configuration.certifiedHosts).isSubset(
                of: HostName.loopback + configuration.headOfficeHosts)
            let missing = configuration.uncertified(
                isLocalOnly ? configuration.ownHosts : configuration.https.names + configuration.siteHosts)
            if !missing.isEmpty {
                findings.append(
                    .warning(
                        "TLS certificate", "not valid for \(missing.listed)", configuration.missingNameRemedy)
                )
            }
        }
        var status = stat()
        if stat(tls.keyFile, &status) == 0, FilePermissions.isExposed(status.st_mode) {
            findings.append(.bad("TLS key", raising: Problem(.tlsKeyExposed, subject: tls.keyFile)))
        }
        return findings
    }

    private static func expiry(of shown: ServedCertificate, _ wall: Date, _ remedy: String) -> Finding {
        let end = Date(timeIntervalSince1970: TimeInterval(shown.expiry))
        let day = TrustError.day(end)
        if let problem = CertificateExpiry.problem(ofTLS: end, now: wall) {
            var finding = Finding("TLS certificate", problem)
            finding.text = end <= wall ? "expired on \(day): clients reject it" : "expires soon, on \(day)"
            finding.remedy = remedy
            return finding
        }
        return .good("TLS certificate", "valid until \(day)")
    }

    private func keptTime() -> Date? {
        guard let bytes = try? Support.StateFile(ClusterDirectory(folder).state).read() else { return nil }
        return GossipCore.keptTime(Array(bytes.prefix(GossipCore.keptTimePrefix)))
    }

    /// Checks that the node's listen addresses are available. Use it only while no node is running.
    package func addresses() async -> [Finding] {
        var findings: [Finding] = []
        for address in configuration.node.listen where address.port != 0 {
            findings.append(
                await Self.free("node.listen", "TCP \(address)") {
                    try await Self.bindTCP(address.host, address.port)
                })
        }
        let cluster = configuration.cluster.listen
        findings.append(
            await Self.free("cluster.listen", "TCP \(cluster)") {
                try await Self.bindTCP(cluster.host, cluster.port)
            })
        findings.append(
            await Self.free("cluster.listen", "UDP \(cluster)") {
                try await DatagramBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .bind(host: cluster.host, port: cluster.port).get().close().get()
            })
        return findings
    }

    private static func free(
        _ key: String, _ what: String, _ bind: () async throws -> Void
    ) async -> Finding {
        do {
            try await bind()
            return .good(key, "\(what) is available")
        } catch {
            return .bad(
                key, "cannot listen on \(what): \(error)",
                "stop the process that uses it (see ss -lntup), or set \(key) to another address")
        }
    }

    private static func bindTCP(_ host: String, _ port: Int) async throws {
        try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: host, port: port).get().close().get()
    }
}
