import Access
import FleetModel
import HTTPFront
import NIOCore
import PullThrough
import Support

/// Shows and changes the settings that the head office holds for its sites (docs/reference/http.md).
struct SettingsEndpoint {
    let service: EnrollmentService
    let access: AccessRules
    let audit: any AuditLog
    let reports: EnrollmentService.Reports

    func respond(to request: Request) async throws -> SettingsListing {
        let admission = try await access.admit(request, to: .node).verdict().get()
        guard request.method == .post else {
            try admission.demand(.operator, "to list the settings of sites", request)
            return try list(QueryFields(request.query))
        }
        try admission.demand(.admin, "to change the settings of sites", request)
        // Browsers send stored credentials with forms of other sites.
        guard request.headers["Origin"] == nil else {
            throw AccessDenial.forbidden(reason: "not allowed from a web page")
        }
        let limit = SettingsChange.fileByteLimit * 2
        let change = try JSONLimits(strings: ["file": limit]).decode(
            SettingsChange.self, from: request.body.map { Array($0.readableBytesView) } ?? [],
            keys: .convertFromSnakeCase)
        let reply = try await apply(change)
        if reply.changed, !reply.dryRun {
            let details = reply.changes.map { difference in
                difference.new.map { "\(difference.key) = \($0.prefix(200))" } ?? "unset \(difference.key)"
            }
            let reason = ["config by \(admission.user ?? "an anonymous client")"] + details
            audit.record(
                AuditEvent(
                    .site, change.site ?? change.subject, client: request.client,
                    reason: reason.joined(separator: "; ")))
        }
        return reply
    }

    private func list(_ query: QueryFields) throws -> SettingsListing {
        var selection = SettingsChange()
        selection.site = query.values("site").first
        selection.label = query.values("label").first
        selection.all = query.values("all").first == "true"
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
        let (checker, now) = (SettingsChecker(), EnrollmentService.now)
        let (restored, isUnrestricted) = (service.restoreTime, service.office.hasUnrestrictedSettings)
        let edit: @Sendable (InventoryIndex) throws -> SettingsEdit = { index in
            try SettingsEdit(
                change, of: Self.scope(of: change, in: index), in: index, checker: checker,
                isUnrestricted: isUnrestricted, restored: restored, now: now)
        }
        // Parsing the settings of thousands of sites must not delay joins. This run fills the checker's cache without
        // the inventory's lock, and the next one reports any error.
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
