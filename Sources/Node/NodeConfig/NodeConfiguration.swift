import FeatureSettings
import HTTPFront
import NodeTrust
import ObjectStorage
import Problems
import Routing
import Support

/// The parsed and validated configuration of a node.
///
/// Each section is a type that defines its defaults, parses itself and declares how a reload treats it.
/// Hosting and the fleet add theirs as `AddedSection`s. `cluster.example.toml` documents every key.
package struct NodeConfiguration: Sendable, Equatable {
    package var node: NodeSettings
    package var https = TLSSection()
    /// The operator's own certificate.
    package var tls: TLSSettings? {
        get { https.files }
        set { (https.files, https.allowsHTTP) = (newValue, newValue == nil) }
    }
    package var limits = LimitSettings()
    package var store = StoreSettings()
    package var aws = AWSSettings()
    package var upstream = UpstreamSettings() { didSet { resolveMode(site: mode.site) } }
    package var bandwidth = BandwidthSettings()
    package var warm: [WarmSettings] = []
    package var keep = KeepSettings()
    package var go = GoSettings()
    package var sumdbs = [SumDBSettings.public]
    package var registry = RegistrySettings()
    package private(set) var cluster = ClusterSettings()
    package var access = AccessSection()
    package var policy: [PolicyEntry] = []
    package var vulndb = VulnDBSettings()
    package var log = LogSettings()
    package var audit = AuditSettings()
    package var metrics = MetricsSettings()
    var added = AddedValues()
    /// The registry and module names learned from parents and peers at run time.
    package var inherited = NameTable()
    package var distributed = AppliedLayers()
    /// Nil unless the node follows its machine's route. It may contain the password of a proxy.
    package internal(set) var machineRoute: MachineRoute?
    /// Whether `machine-route.json` exists and cannot be used.
    var hasDamagedRouteFile = false
    /// Whether the data directory has the files of a cluster's member.
    var hasClusterFiles = false
    var source: ConfigurationSource?
    package private(set) var mode = NodeMode()
    /// Warns of the explicit settings that replace those of the site, or that have no effect there.
    package var siteConflicts: [Problem] = []
    /// The patterns of the private content that an enrolled node gives to its site's network.
    package var contentOpenedBySite: [String] = []

    /// Nil unless the node has a valid enrollment. It contains secrets.
    package var enrollment: SiteEnrollment? {
        if case .enrolled(let found) = mode.site { found } else { nil }
    }
    package var enrollmentFailure: ConfigurationError? { mode.site.failure }
    /// The problems of the enrollment, and of the settings that conflict with it.
    package var siteProblems: [Problem] { [enrollmentFailure?.problem].compactMap(\.self) + siteConflicts }
    package var siteProfile: SiteProfile? { enrollment?.profile }
    /// Nil unless the node is a client node with a valid enrollment. It contains the node's login.
    package var clientEnrollment: ClientEnrollment? { mode.client }
    package var clientProfile: ClientProfile? { mode.client?.profile }
    /// The proxy that `edgenode join` has saved.
    package var savedProxy: SavedProxy? { enrollment?.proxy ?? clientEnrollment?.proxy }

    /// Whether there is a `[[registry.hosted]]` or a `[[go.hosted]]` table.
    package var hostsContent: Bool { !registry.hosted.isEmpty || !go.hosted.isEmpty }

    /// Throws if the enrollment is corrupt, for operations that would otherwise treat the node as one without a site.
    package func checkEnrollment() throws(ConfigurationError) {
        if let enrollmentFailure { throw enrollmentFailure }
    }

    /// Throws on a client node, for operations that would make it a member.
    package func checkIsNoClientNode() throws(CommandFailure) {
        guard mode.isClientNode else { return }
        throw CommandFailure(
            .configuration,
            "this machine is a client node, which cannot also be a member; first run: sudo edgenode leave")
    }

    package mutating func resolveMode(site: NodeMode.Site) { mode = NodeMode(self, site: site) }
}

extension NodeConfiguration {
    /// The result of parsing: the configuration, and the settings that exist.
    package struct Parsed: Sendable {
        package var configuration: NodeConfiguration
        /// Every key and table that the parser looked for, in the order of the sections.
        package var names: [SettingNames]
        /// The full standard name of every key in `names`.
        package var keys: [String] { names.filter { !$0.isTable }.map(\.name) }
        /// Every environment variable that overrides a key, including aliases.
        package var variables: [String]
        /// Settings that are accepted but are probably mistakes.
        package var warnings: [ConfigurationIssue]
        /// Returns the settings of the files and the environment as TOML.
        package var text: @Sendable () -> String
        /// Returns whether a file has the key with this path.
        package var isSet: @Sendable ([String]) -> Bool
    }

    /// Parses a TOML document and applies the overrides in `environment`. An empty text yields the defaults.
    ///
    /// Reads neither files nor the environment of the process.
    /// - Parameters:
    ///   - file: The path of the document, used only in messages.
    ///   - dropIns: More documents, which take precedence in their order.
    ///   - sections: The added sections. The configuration keeps them for when it is parsed again.
    ///   - enrollment: Returns the enrollment in a data directory, which provides the site's layer.
    ///   - client: The same for the enrollment of a client node, which takes precedence.
    /// - Throws: `ConfigurationError` with every error and its line.
    package static func parse(
        _ text: String, environment: [String: String], file: String? = nil,
        dropIns: [(file: String, text: String)] = [], sections: SectionList = .installed,
        enrollment: (String) throws(ConfigurationError) -> SiteEnrollment? = { _ in nil },
        client: (String) throws(ConfigurationError) -> ClientEnrollment? = { _ in nil }
    ) throws(ConfigurationError) -> Parsed {
        let texts = ConfigurationTexts(
            file: file, main: text, dropIns: dropIns.map { .init(file: $0.file, text: $0.text) },
            environment: environment)
        let source = ConfigurationSource(
            document: try ConfigurationDocument(text, file: file, dropIns: dropIns), file: file,
            environment: environment, sections: sections, texts: texts)
        return try source.parse(DistributedLayers()) {
            (data: String) throws(ConfigurationError) -> NodeMode.Site in
            do throws(ConfigurationError) {
                if let found = try client(data) { return .client(found) }
                return try enrollment(data).map { .enrolled($0) } ?? .absent
            } catch {
                if error == ClientEnrollment.corruption(in: data) { return .corruptClient(error) }
                guard error == SiteEnrollment.corruption(in: data) else { throw error }
                return .corrupt(error)
            }
        }
    }

    /// Reads the sections in dependency order: a section is validated against earlier ones.
    init(_ reader: ConfigurationReader, environment: [String: String]) {
        node = NodeSettings(reader.section(NodeSettings.self), environment: environment)
        https = TLSSection(reader.section(TLSSection.self))
        limits = LimitSettings(reader.section(LimitSettings.self))
        store = StoreSettings(reader.section(StoreSettings.self))
        upstream = UpstreamSettings(
            reader.section(UpstreamSettings.self), node: node, environment: environment)
        bandwidth = BandwidthSettings(reader.section(BandwidthSettings.self))
        warm = WarmSettings.read(reader.list(WarmSettings.self))
        keep = KeepSettings(reader.section(KeepSettings.self), environment: environment)
        readAddedSections(at: .site, reader, environment: environment)
        sumdbs = SumDBSettings.read(reader.list(SumDBSettings.self))
        go = GoSettings(reader.section(GoSettings.self), parents: upstream.parents, sumdbs: sumdbs)
        registry = RegistrySettings(
            reader.section(RegistrySettings.self), hasParents: !upstream.parents.isEmpty,
            isMetered: bandwidth.isMetered)
        readAddedSections(at: .storage, reader, environment: environment)
        aws = AWSSettings(reader.section(AWSSettings.self), environment: environment)
        cluster = ClusterSettings(
            reader.section(ClusterSettings.self), api: keep.kubernetes, environment: environment)
        access = AccessSection(reader.section(AccessSection.self), registry: registry, go: go)
        access.identity.useKubernetesAddress(environment: environment)
        vulndb = VulnDBSettings(reader.section(VulnDBSettings.self))
        policy = PolicyEntry.read(
            reader.list(PolicyEntry.self), registry: registry, hasDatabase: vulndb.enabled)
        readAddedSections(at: .content, reader, environment: environment)
        log = LogSettings(reader.section(LogSettings.self))
        audit = AuditSettings(reader.section(AuditSettings.self))
        metrics = MetricsSettings(reader.section(MetricsSettings.self))
        self = withContainerdHosts()
    }

    /// The configuration that a node runs with after it reloads this one, and a report of the changes.
    ///
    /// Starts from `running`, so a value changes only if its section applies it.
    package func reloaded(from running: NodeConfiguration) -> (NodeConfiguration, ReloadReport) {
        var (next, report) = (running, ReloadReport())
        func reload<Section: ConfigurationSection>(_ path: WritableKeyPath<NodeConfiguration, Section>) {
            next[keyPath: path].reload(self[keyPath: path], report: &report)
        }
        reload(\.node)
        reload(\.limits)
        reload(\.store)
        next.added.reload(added, at: .storage, report: &report)
        reload(\.aws)
        reload(\.bandwidth)
        reload(\.warm)
        reload(\.keep)
        next.added.reload(added, at: .site, report: &report)
        reload(\.access)
        reload(\.policy)
        reload(\.vulndb)
        reload(\.registry)
        reload(\.upstream)
        reload(\.go)
        reload(\.sumdbs)
        next.added.reload(added, at: .content, report: &report)
        reload(\.metrics)
        reload(\.cluster)
        reload(\.log)
        reload(\.audit)
        // The released order of the report has TLS first among applied changes and last among restarts.
        var tlsReport = ReloadReport()
        next.https.reload(https, report: &tlsReport)
        report.taken = tlsReport.taken + report.taken
        report.needRestart += tlsReport.needRestart
        next.inherited = inherited
        next.siteConflicts = siteConflicts
        next.contentOpenedBySite = contentOpenedBySite
        next.distributed = distributed
        next.source = source
        // Only a restart or a valid enrollment ends the precautions for a corrupt one.
        let staysCorrupt = running.enrollmentFailure != nil && enrollment == nil && clientEnrollment == nil
        next.resolveMode(site: staysCorrupt ? running.mode.site : mode.site)
        // The listeners of the running node decide whom it serves.
        next.hasClusterFiles = hasClusterFiles
        next.hasDamagedRouteFile = hasDamagedRouteFile
        next.follow(machineRoute)
        return (next, report)
    }
}
