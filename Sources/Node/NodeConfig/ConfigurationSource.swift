import Bandwidth
import NodeTrust

/// A node's own settings as they were read. Distributed settings are applied to them without reading the files again,
/// which someone may be editing.
package struct ConfigurationSource: Sendable {
    let document: ConfigurationDocument
    let file: String?
    let environment: [String: String]
    let sections: SectionList
    var texts: ConfigurationTexts?
    var site = NodeMode.Site.absent
    /// Whether every distributable key applies, whatever the node's own settings say.
    var takesAllKeys = false

    /// The root table of the files.
    package var root: TOMLNode { document.root }

    /// Stands for a site whose own settings are not known. With a parent, rules may name any registry.
    package static func ofAnySite(_ text: String, file: String? = nil, sections: SectionList)
        throws(ConfigurationError) -> Self
    {
        Self(
            document: try ConfigurationDocument(text, file: file, dropIns: []), file: file,
            environment: ["HOME": "/", "EDGENODE_UPSTREAM_PARENT": "cluster"], sections: sections,
            takesAllKeys: true)
    }

    /// - Throws: `ConfigurationError` with every error and its line.
    package func parse(_ layers: DistributedLayers = DistributedLayers()) throws(ConfigurationError)
        -> NodeConfiguration.Parsed
    {
        try parse(layers) { _ in site }
    }

    /// - Parameter findSite: returns the site of a data directory.
    func parse(
        _ layers: DistributedLayers, findSite: (String) throws(ConfigurationError) -> NodeMode.Site
    ) throws(ConfigurationError) -> NodeConfiguration.Parsed {
        var document = document
        var overrides = environment
        var reader = ConfigurationReader(document, sections: sections, environment: overrides)
        var configuration = NodeConfiguration(reader, environment: environment)
        var source = self
        source.site = try findSite(configuration.node.dataDirectory)
        let own = configuration
        let sources = OwnSources(own, site: source.site)
        let permitted: SettingScope =
            if takesAllKeys || own.provided.hasUnrestrictedSettings { .unrestricted } else if sources == nil {
                .withoutOwnSources
            } else { .everyNode }
        var applied = AppliedLayers(layers: layers)
        var kept: [ConfigurationIssue] = []
        if configuration.provided.acceptsSettings, !layers.all.isEmpty {
            var accepted = layers
            applied.withheld = accepted.restrict(to: permitted, protecting: sources)
            if configuration.bandwidth.rates != BandwidthSchedule() {
                for key in SettingsLayer.limitKeys { accepted.rollouts?.values[key] = nil }
            }
            (applied.overriddenKeys, kept) = document.add(
                accepted, names: reader.names, lists: sections.topLevelLists, environment: environment)
            for names in reader.names where accepted.rollouts?.values[names.name] != nil {
                for variable in names.variables { overrides[variable] = nil }
            }
            reader = ConfigurationReader(
                document, sections: sections, environment: overrides, permitted: permitted)
            configuration = NodeConfiguration(reader, environment: environment)
        }
        let hasListen = document.root.node(at: ["node", "listen"]) != nil
        if let layer = SiteLayer(
            source.site, over: configuration, own: own, sources: sources, hasListen: hasListen)
        {
            kept += reader.issues.filter(layer.keeps)
            for variable in layer.replacedVariables { overrides[variable] = nil }
            document.add(layer.root, source: layer.source, replacing: layer.replacedVariables)
            reader = ConfigurationReader(
                document, sections: sections, environment: overrides, permitted: permitted)
            configuration = NodeConfiguration(reader, environment: environment)
            configuration.siteConflicts = layer.conflicts
            configuration.contentOpenedBySite = layer.content
        }
        if source.site.isClientNode {
            let layer = ClientLayer(source.site, over: configuration) {
                document.root.node(at: $0) != nil
            }
            kept += reader.issues.filter { layer.checkedKeys.contains($0.key) }
            for variable in layer.replacedVariables { overrides[variable] = nil }
            document.add(layer.root, source: ClientLayer.source, replacing: layer.replacedVariables)
            reader = ConfigurationReader(
                document, sections: sections, environment: overrides, permitted: permitted)
            configuration = NodeConfiguration(reader, environment: environment)
            configuration.siteConflicts = layer.conflicts
            // `registry.public` only limits the registries that a client node contacts itself.
            configuration.registry.takesOthers = true
        }
        for issue in kept where !reader.issues.contains(issue) {
            reader.report(issue.source, issue.key, issue.message)
        }
        configuration.resolveMode(site: source.site)
        var ownUpstream = own.upstream
        if let saved = configuration.savedProxy {
            configuration.upstream.addDefault(saved)
            ownUpstream.addDefault(saved)
        }
        if sources != nil, source.site != .absent {
            configuration.upstream.separateHeadOffice(from: ownUpstream)
            if configuration.upstream.proxy != ownUpstream.proxy {
                applied.withheld.add(
                    "upstream.proxy for other upstreams than the head office", .withoutOwnSources)
            }
            if configuration.upstream.noProxy != ownUpstream.noProxy {
                applied.withheld.add(
                    "upstream.no_proxy for other upstreams than the head office", .withoutOwnSources)
            }
        }
        if !takesAllKeys { configuration.readMachineRoute() }
        configuration.source = source
        configuration.distributed = applied
        reader.reportUnknown()
        guard reader.issues.isEmpty else {
            throw ConfigurationError(
                file: file, issues: reader.issues.map(document.locate), access: configuration.access)
        }
        let variables = environment.filter { reader.variables.contains($0.key) }
        return NodeConfiguration.Parsed(
            configuration: configuration, names: reader.names, variables: reader.variables,
            warnings: reader.warnings.map(document.locate),
            text: { [document, file] in
                document.lines(file: file ?? "", overrides: variables).joined(separator: "\n")
            }, isSet: { [document] in document.root.node(at: $0) != nil })
    }

    /// Like `parse`, but leaves out the distributed values that are invalid on this node. Returns nil if the node's own
    /// settings are invalid.
    func parse(asFarAsValid layers: DistributedLayers) -> NodeConfiguration.Parsed? {
        var valid = layers
        var ignored = Set<String>()
        var problem: String?
        while true {
            do throws(ConfigurationError) {
                var parsed = try parse(valid)
                parsed.configuration.distributed.layers = layers
                parsed.configuration.distributed.ignoredKeys = ignored
                parsed.configuration.distributed.problem = problem
                return parsed
            } catch {
                let keys = valid.remove(causesOf: error.issues)
                guard !keys.isEmpty else { return nil }
                ignored.formUnion(keys)
                problem = problem ?? error.lines.first
            }
        }
    }
}

/// Configurations are equal if their settings are, however those were written.
extension ConfigurationSource: Equatable {
    package static func == (_: Self, _: Self) -> Bool { true }
}

extension NodeConfiguration {
    /// Returns the configuration with these distributed settings in place of its present ones.
    package func applying(_ layers: DistributedLayers) -> NodeConfiguration {
        guard var next = source?.parse(asFarAsValid: layers)?.configuration else { return self }
        next.inherited = inherited
        // A change of `[node]` in the files waits for the operator's restart.
        next.node = node
        return next
    }

    /// Returns the configuration that the node would have as a client node.
    package func joining(_ enrollment: ClientEnrollment) throws(ConfigurationError) -> NodeConfiguration {
        guard var next = source else { return self }
        next.site = .client(enrollment)
        return try next.parse().configuration
    }

    /// Returns the configuration without a distributed proxy or its exceptions, or nil if it has neither.
    package func withoutDistributedProxy() -> NodeConfiguration? {
        var layers = distributed.layers
        guard !layers.profile.filter(proxyKeys: true).isEmpty else { return nil }
        layers.profile = layers.profile.filter(proxyKeys: false)
        let plain = applying(layers)
        return plain.upstream == upstream ? nil : plain
    }
}
