import FleetModel
import HTTPFront
import NodeTrust
import OperatorAPI
import Support

/// The routes that show and change the settings that the head office holds for its sites.
package struct SettingsRoutes: Sendable {
    /// Only the scope of the input counts.
    package static let list = OperatorRoute<SettingsChange, SettingsListing>(
        .get, "/api/v1/sites/settings", summary: "lists the settings of sites",
        access: .role(.operator, "to list the settings of sites"), request: scopeInQuery, response: .json(),
        failures: .siteList, audit: .changesNothing)

    package static let change = OperatorRoute<SettingsChange, SettingsListing>(
        .post, "/api/v1/sites/settings", summary: "changes them",
        access: .role(.admin, "to change the settings of sites"),
        request: .json(JSONLimits(strings: ["file": SettingsChange.fileByteLimit * 2])), response: .json(),
        failures: .siteList, audit: .record(.site, note))

    private static let scopeInQuery = RequestFormat<SettingsChange>(
        encode: {
            OutgoingRequest(query: [
                ("site", $0.site), ("label", $0.label), ("all", $0.all == true ? "true" : nil),
            ])
        },
        decode: { request in
            var selection = SettingsChange()
            selection.site = request.query.values("site").first
            selection.label = request.query.values("label").first
            selection.all = request.query.values("all").first == "true"
            return selection
        })

    private let service: EnrollmentService
    private let reports: EnrollmentService.Reports

    package static func handlers(_ service: EnrollmentService, reports: @escaping EnrollmentService.Reports)
        -> [OperatorHandler]
    {
        let routes = Self(service: service, reports: reports)
        return [
            list.handler { selection, _ in try routes.listing(of: selection) },
            change.handler { change, _ in try await routes.apply(change) },
        ]
    }

    private static func note(_ change: SettingsChange, _ reply: SettingsListing, user: String) -> AuditNote? {
        guard reply.changed, !reply.dryRun else { return nil }
        let details = reply.changes.map { difference in
            difference.new.map { "\(difference.key) = \($0.prefix(200))" } ?? "unset \(difference.key)"
        }
        return AuditNote(change.site ?? change.subject, "config", by: user, details: details)
    }

    private func listing(of selection: SettingsChange) throws -> SettingsListing {
        try service.store.checkReadable()
        return try service.store.read { index in
            let scope = try Self.scope(of: selection, in: index)
            var listing = SettingsListing(
                scope: selection.subject, settings: index.settings(of: scope),
                affectedSites: index.sites(in: scope).count)
            listing.warnAboutRefusedKeys(isUnrestricted: service.office.hasUnrestrictedSettings)
            return listing
        }
    }

    private func apply(_ change: SettingsChange) async throws -> SettingsListing {
        let checker = SettingsChecker()
        let now = EnrollmentService.now
        let restored = service.restoreTime
        let isUnrestricted = service.office.hasUnrestrictedSettings
        let edit: @Sendable (InventoryIndex) throws -> SettingsEdit = { index in
            try SettingsEdit(
                change, of: Self.scope(of: change, in: index), in: index, checker: checker,
                isUnrestricted: isUnrestricted, restored: restored, now: now)
        }
        // Parsing the settings of thousands of sites must not delay joins. This run fills the checker's cache without
        // the site list's lock, and the next one reports any error.
        await Thread.run { [store = service.store] in _ = try? store.read(edit) }
        var reply = SettingsListing(scope: change.subject, settings: [:], affectedSites: 0)
        var sites: [SiteRecord] = []
        let commit = try await service.change { index in
            let result = try edit(index)
            reply = result.reply
            sites = result.sites
            return reply.dryRun ? Inventory() : result.records
        }
        reply.notReplicatedTo = reply.dryRun ? [] : commit.notReplicatedTo
        if reply.changed, !reply.settings.isEmpty {
            let names = Set(sites.map(\.name))
            let latest = reports(names.contains).byNodeKey
            reply.warnings += service.store.read {
                SiteSettings.warnings(about: sites, in: $0, reports: latest)
            }
        }
        return reply
    }

    private static func scope(of change: SettingsChange, in index: InventoryIndex) throws(CommandFailure)
        -> SettingsScope
    {
        switch (change.site, change.label, change.all == true) {
        case (let name?, nil, false):
            return .site(id: try index.existingSite(name).key)
        case (nil, let label?, false):
            guard SiteIdentity.isLabel(label) else {
                throw CommandFailure(
                    .usage, "invalid label \(QuotedText(label)); use one such as region=north")
            }
            return .label(label)
        case (nil, nil, true):
            return .all
        default:
            throw CommandFailure(.usage, "specify exactly one of a site, a label and all sites")
        }
    }
}

extension EnrollmentService {
    /// Adds the settings to a listing of a single site.
    func addingSettings(to listing: SiteListing, reports: Reports) -> SiteListing {
        guard listing.sites.count == 1, let name = listing.sites.first?.name else { return listing }
        let latest = reports { $0 == name }.byNodeKey
        var listing = listing
        listing.sites[0].settings = store.read { index in
            index.directory.sites[name].map { SiteSettings(of: $0, in: index, reports: latest) }
        }
        return listing
    }
}

extension [SignedReport] {
    fileprivate var byNodeKey: [String: NodeReport] {
        Dictionary(map { ("\($0.node)", $0.report) }) { first, _ in first }
    }
}
