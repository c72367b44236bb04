import Bandwidth
import ChunkStore
import DeltaTransfer
import FeatureSettings
import GoGit
import GoModule
import GoProxyCore
import Gossip
import HTTPFront
import Logging
import NodeConfig
import ProxyFront
import Support
import Upstream

// Derives each component's settings from the node configuration.

extension NodeConfiguration {
    package var deltaSettings: DeltaSettings {
        // On a LAN, a delta costs a client node more than it saves.
        DeltaSettings(
            isEnabled: bandwidth.usesDeltas && !mode.isClientNode, isMetered: bandwidth.isMetered,
            hasParent: !mode.parents.isEmpty, isEnrolled: mode.isEnrolled)
    }

    /// The age limit for entries of `PersistentNegativeCache`. Names that builds need are used again;
    /// misspelled ones are not. Each entry takes 350 bytes, which do not count toward the capacity.
    private static let refusalsUnused = ChunkStore.AgeLimit(
        pattern: "missing/*", age: .seconds(365 * 86_400), names: 100_000)

    /// It keeps the disk below the usual alerts and the kubelet's eviction threshold.
    private static let sharedDiskReserve = DiskAllowance.share(0.2)

    /// Opens the store, and creates it if there is none.
    /// - Parameter isForRestore: a store that is created for a restore gets no default reserve, so that the backup fits
    ///   a disk like that of its node.
    package func openStore(
        logger: Logger, isForRestore: Bool = false, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> ChunkStore {
        let settings = try await StateFile.onThread {
            do { if !isForRestore { try DataDirectory(node.dataDirectory).markNewStore() } } catch {
                logger.warning("the store will leave only store.reserved_free of the disk free: \(error)")
            }
            return storeConfiguration
        }
        return try await ChunkStore.open(settings, logger: logger, progress: progress)
    }

    package var storeConfiguration: ChunkStore.Configuration {
        var configuration = ChunkStore.Configuration(
            directory: DataDirectory(node.dataDirectory).store, capacity: store.capacity,
            highWater: store.highWater, lowWater: store.lowWater,
            reservedFree: store.reservedFree.bytes(at: node.dataDirectory),
            smallObjectLimit: Int(store.smallObjectLimit), deduplicateAfter: store.deduplicateAfter,
            maxUnused: store.maxUnused.map { ChunkStore.AgeLimit(pattern: $0.pattern, age: $0.age) }
                + [Self.refusalsUnused])
        // Hosted content cannot be evicted, so the reserve would refuse pushes and restores.
        if store.hasDefaultLimits, !hostsContent, DataDirectory(node.dataDirectory).storeSharesDisk {
            configuration.preferredFree = Self.sharedDiskReserve.bytes(at: node.dataDirectory)
        }
        configuration.guaranteedSize = store.guaranteedSize.bytes(at: node.dataDirectory)
        configuration.minimumFree = store.minimumFree.bytes(at: node.dataDirectory)
        configuration.kept = RegistryServerSettings.pushPatterns
        configuration.deduplicatesSoleCopies = store.deduplicatesSoleCopies
        configuration.hostsContent = hostsContent
        configuration.maintenance.scrubRate = store.scrubRate
        configuration.memory = ChunkStore.MemoryLimits(bytes: cacheBytes - answerBytes)
        configuration.memory.skippedPrefixes = [PinnedSums.prefix]
        // Indexing and deduplication take a few times the plan's size.
        configuration.memory.chunkPlanBytes = Int(MachineMemory.limit / 16)
        configuration.memory.openFiles = OpenFilesLimit.blobs
        return configuration
    }

    /// The memory budget of all in-memory caches.
    private var cacheBytes: Int {
        Int(clamping: store.memory == 0 ? MachineMemory.share : store.memory)
    }
    /// The part of that budget for cached HTTP responses, which duplicate data in the store's own caches.
    private var answerBytes: Int { min(48 << 20, cacheBytes / 8) }

    /// The configuration of the HTTP server for clients.
    package var frontConfiguration: HTTPServer.Configuration {
        var front = HTTPServer.Configuration(
            listen: node.listen.map {
                HTTPServer.Listen(
                    host: $0.host == "::" && node.listen.count == 1 && !NetworkInterfaces.hasIPv6
                        ? "0.0.0.0" : $0.host, port: $0.port)
            }, tls: servedTLS)
        front.allowsPlain = https.allowsHTTP
        front.limits.connections = limits.connections
        front.limits.connectionsPerAddress = limits.connectionsPerAddress
        front.limits.reservedConnections = OpenFilesLimit.reservedConnections(
            besides: limits.connections, files: OpenFilesLimit.current)
        front.limits.isLocalUser = LocalCaller.isRegularUser
        front.limits.headerBytes = Int(limits.headerSize)
        front.limits.requestBody = limits.requestSize
        front.limits.answerBytes = answerBytes
        front.timeouts.head = limits.headerTimeout
        front.timeouts.idle = limits.idleTimeout
        front.timeouts.writeStall = limits.stallTimeout
        return front
    }

    package func upstreamConfiguration(_ secrets: NodeSecrets, version: String)
        -> HTTPUpstreamClient.Configuration
    {
        var client = HTTPUpstreamClient.Configuration(
            redirects: RedirectPolicy(
                configured: askedOrigins, redirectHosts: upstream.redirectHosts,
                onlyRedirectHosts: upstream.onlyRedirectHosts),
            credentials: secrets.credentials)
        client.connectTimeout = upstream.connectTimeout
        client.firstByteTimeout = upstream.firstByteTimeout
        client.stallTimeout = upstream.stallTimeout
        client.proxies = secrets.proxies
        client.certificateAuthorities = upstream.forOwnSources.caFiles + tlsDirectory.authorityFiles
        client.authorityText = machineRoute?.authorities ?? ""
        client.rate = { [rates = bandwidth.rates] in rates.rate(at: .now) }
        // A client node has little memory, so it uses the buffers of a slow link without being limited to its rate.
        if mode.isClientNode, bandwidth.rates == BandwidthSchedule() { client.rate = { 1 << 20 } }
        client.userAgent = "edgenode/\(version)"
        return client
    }
}

extension NodeConfiguration {
    package func goModuleConfiguration(_ credentials: UpstreamCredentials) -> GoModuleConfiguration {
        var modules = GoModuleConfiguration(upstreams: moduleUpstreams)
        for upstream in moduleUpstreams.upstreams {
            if !upstream.isParent, credentials.credential(for: upstream.base) != nil {
                modules.logins.insert(upstream)
            }
            // The fallback of a client node gets the site's private names only if its table says so.
            let isFallback = mode.isClientNode && !upstream.isParent
            modules.takesPrivate[upstream] = takesPrivate(upstream) ?? (isFallback ? false : nil)
        }
        modules.git = go.git
        (modules.hosted, modules.workFolder) = (go.hosted, node.dataDirectory)
        modules.access = go.access
        modules.privateModules = ModulePatterns(go.private.patterns.followed(by: inherited.privateModules))
        modules.remote = RemoteModules(inherited, parents: upstream.parents)
        modules.freshFor = go.freshFor
        // A user who has just pushed a commit expects a query for the branch to return it.
        if go.freshFor == GoSettings().freshFor {
            (modules.queriesFreshFor, modules.gitFreshFor) = (Self.shortestMiss, .zero)
        }
        modules.missFor = go.missFor
        modules.missForAtLeast = Self.shortestMiss
        modules.responseTimeout = moduleResponseTimeout
        modules.fillLimit = go.fillLimit
        modules.databaseTimeout = go.sumDBWait
        // Only go knows which of that proxy's modules a public database may learn of, and go verifies the others itself.
        modules.consultsDatabases = !followsCompanyModuleProxy
        return modules
    }

    /// The minimum time for which "not found" is cached: concurrent requests share one lookup, but newly
    /// published content is found promptly.
    package static let shortestMiss = Duration.seconds(2)

    /// The response timeout for module proxies and checksum databases. The go command waits for as long as
    /// they need to fetch a module from version control.
    private var moduleResponseTimeout: Duration {
        let general = upstream.firstByteTimeout
        return go.firstByteTimeout
            ?? (general == UpstreamSettings().firstByteTimeout ? .seconds(300) : general)
    }

    /// Returns the settings for fetching from git repositories, or nil if none is configured.
    package func gitModules(_ folder: DataDirectory) -> GitModules.Configuration? {
        guard !go.git.isEmpty else { return nil }
        return GitModules.Configuration(
            sources: go.git, folder: folder.repositories, capacity: go.gitCapacity,
            timeout: moduleResponseTimeout, isThrifty: bandwidth.rates != BandwidthSchedule())
    }

    /// Returns `takesPrivate` of the most specific table whose URL covers the upstream. Without one, returns
    /// false if another table for the same origin enables it, and otherwise nil.
    private func takesPrivate(_ upstream: Upstream) -> Bool? {
        let tables = go.hosts.filter { $0.takesPrivate != nil && $0.origin == upstream.base.origin }
        let own = tables.filter { $0.url.covers(upstream.base) }
            .max { $0.url.path.utf8.count < $1.url.path.utf8.count }
        return own?.takesPrivate ?? (tables.contains { $0.takesPrivate == true } ? false : nil)
    }

    /// Returns the configurations of the checksum databases that the node serves.
    package func sumDatabases(_ credentials: UpstreamCredentials) throws(SumDBConfigurationError)
        -> [SumDBConfiguration]
    {
        var databases: [SumDBConfiguration] = []
        for settings in sumdbs {
            var database = try settings.database
            if !settings.hasOwnAddress { database.parents = parents }
            database.needsCredentials =
                database.parents.isEmpty && credentials.credential(for: settings.url) != nil
            database.responseTimeout = moduleResponseTimeout
            // If no URL is configured for the database, module proxies may serve it as a fallback.
            if database.parents.isEmpty,
                settings.url == (try? UpstreamURL(parsing: "https://\(settings.name)"))
            {
                database.prefersRelays = machineModuleProxies != nil
                database.relays = moduleProxies.upstreams.map { proxy in
                    Upstream(base: proxy.base.appending("sumdb/\(settings.name)"), tls: proxy.tls)
                }
            }
            databases.append(database)
        }
        return databases
    }
}
