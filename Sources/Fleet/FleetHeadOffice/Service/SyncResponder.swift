import Access
import DeltaTransfer
import FleetModel
import FleetPack
import FleetPlan
import FleetSite
import Gossip
import HTTPFront
import Logging
import NodeConfig
import NodeTrust
import OCI
import Support
import Upstream

/// Serves `/api/v1/fleet/sync`, where sites hand in reports, and fetch or return signed lists.
package struct SyncResponder: Responder {
    package static let path = Uplink.path

    /// How long a node without a login may fetch lists after its report.
    private static let listPeriod = Duration.seconds(600)

    private let fleet: FleetService
    private let isForMembers: Bool

    /// - Parameter isForMembers: whether the cluster has authenticated the callers.
    package init(_ fleet: FleetService, isForMembers: Bool) {
        self.fleet = fleet
        self.isForMembers = isForMembers
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .post }

    package func respond(to request: Request) -> Answer {
        guard request.method == .get || request.method == .post else {
            return .now(
                .text(.methodNotAllowed, "only GET and POST are allowed", headers: ["Allow": "GET, POST"]))
        }
        return .later {
            let (fields, environment) = (QueryFields(request.query), fleet.environment)
            do {
                if isForMembers, !fields.values(RestartQuery.field).isEmpty {
                    return Self.binary(try RestartQuery.answer(environment))
                }
                if isForMembers, let answer = try fleet.site.neighborhood.answer(fields.values) {
                    return Self.binary(answer)
                }
                if isForMembers, !fields.values(ClientNodeVoucher.queryField).isEmpty {
                    return Self.binary(fleet.site.voucher.answerToMember)
                }
                if !isForMembers, let (key, name) = environment.access.clientNode(of: request) {
                    return try await ClientNodeSync(fleet: fleet, request: request, key: key, name: name)
                        .respond()
                }
                if !isForMembers { try await admit(request) }
                if request.method == .post { return try await fleet.recoverList(from: request) }
                if let name = fields.values("rollout").first {
                    guard await mayReadLists(request) else {
                        return .text(.forbidden, "only the nodes whose reports count may fetch rollouts")
                    }
                    guard let id = fields.values("id").first else {
                        return try await list(name, request, environment.access)
                    }
                    return try await revision(UInt64(id) ?? 0, of: name, request)
                }
                if let member = fields.values("member").first {
                    return try addClientNodes(fields, of: member)
                }
                return try await recordReport(fields, request)
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch {
                return .text(Status(422), "invalid report: \(error)")
            }
        }
    }

    /// - Throws: `AccessDenial` if the caller may not report.
    func admit(_ request: Request) async throws {
        let environment = fleet.environment
        _ = try await environment.access.scope(of: request).get()
        guard environment.settings.requiresLogin, environment.access.site(of: request) == nil else { return }
        try await environment.access.admit(request, to: .node).verdict().get()
            .demand(.viewer, "to report to this node", request)
    }

    /// Whether the caller is a cluster member, or a user or token of this node.
    func hasLogin(_ request: Request) async -> Bool {
        if isForMembers { return true }
        guard request.bringsCredentials else { return false }
        let admission = try? await fleet.environment.access.admit(request, to: .node).verdict().get()
        return admission?.role != nil
    }

    /// The request for a list does not name its node, so a node without a login is recognized by its address.
    func mayReadLists(_ request: Request) async -> Bool {
        let environment = fleet.environment
        if !environment.reportPolicy.isClosed || environment.access.site(of: request) != nil { return true }
        if await hasLogin(request) { return true }
        return fleet.reportingAddresses.value.value(for: request.client ?? "", now: fleet.clock.now) != nil
    }

    private func clientListParts(in fields: QueryFields) throws(WireError) -> [[UInt8]] {
        try ClientNodeList.parts(in: Base64URL.decode(fields.values("clients").first ?? "") ?? [])
    }

    /// The node's signed report has the hash of its list, so the parts need no login of their own.
    private func addClientNodes(_ fields: QueryFields, of member: String) throws(WireError) -> Response {
        guard let node = Base64URL.decode(member).flatMap(NodeID.init(bytes:)) else {
            throw .malformed("the member's key is invalid")
        }
        let parts = try clientListParts(in: fields)
        fleet.table.update { $0.clientLists.add(parts, of: node) }
        return Self.binary([])
    }

    private func recordReport(_ fields: QueryFields, _ request: Request) async throws -> Response {
        let signed = try SignedReport(parsing: Base64URL.decode(fields.values("report").first ?? "") ?? [])
        let neighbors = try PollRequest.neighbors(in: fields.values("for").first ?? "")
        let (environment, key) = (fleet.environment, "\(signed.node)")
        // Another head office node is no site. It connects only to forward the reports of sites.
        if environment.isHeadOfficePeer(signed.node) {
            return Self.binary(SyncReply(to: signed.report, sequence: 0, rollouts: []).encoded)
        }
        let isLoggedIn = await hasLogin(request)
        switch environment.reportPolicy.verdict(
            on: key, claiming: signed.report.site.name, isInTable: fleet.table.value.rows[signed.node] != nil,
            hasLogin: isLoggedIn)
        {
        case .accepted: break
        case .candidate(let reason):
            let source = isForMembers ? nil : request.client
            fleet.candidateList.update {
                $0.record(signed, from: source, hasLogin: isLoggedIn, now: fleet.clock.milliseconds)
            }
            return refuse(signed.report, reason)
        case .refused(let reason): return refuse(signed.report, reason)
        }
        let record = environment.inventory.site(ofNode: key)
        if let record, let sequence = challenge(to: signed, at: record.name) {
            return Self.binary(SyncReply(to: signed.report, sequence: sequence, rollouts: []).encoded)
        }
        let parts = try clientListParts(in: fields)
        // Both change together, because a list that is out of date for a moment would restart a canary's time.
        let (outcome, row, missingPages) = fleet.table.update { table in
            let outcome = table.record(signed, isEnrolled: record != nil, now: fleet.clock.milliseconds)
            table.clientLists.add(parts, of: signed.node)
            return (outcome, table.rows[signed.node], table.clientLists.missingPages(of: signed))
        }
        guard outcome != .full else {
            return .text(
                .forbidden,
                "this node lists \(FleetTable.nodeLimit) nodes; remove retired ones with edgenode fleet forget"
            )
        }
        // A parent forwards plain reports with a delay, so a later one may have overtaken them.
        if let record, outcome == .recorded || RelayResponder.deliveringSite == nil {
            noteParent(of: signed, at: record.name, request, latest: row?.signed ?? signed)
        }
        // A site's guests share its address, so a node that has a login does not vouch for the address.
        if outcome == .recorded, !isLoggedIn, environment.access.site(of: request) == nil {
            fleet.reportingAddresses.update {
                $0.set(true, for: request.client ?? "", until: fleet.clock.now + Self.listPeriod)
            }
        }
        var isProtected = true
        if outcome == .recorded { isProtected = await protectImages(of: signed, request) }
        environment.node.deltas.expectRequests()
        var report = signed.report
        report.site = record?.identity ?? report.site
        let missed = outcome == .recorded ? exchangeRecords(report, of: signed.node, at: record) : [:]
        // This is taken first, so that any later change ends the session.
        let snapshot = fleet.sessions.snapshot
        var reply = SyncReply(
            to: report, sequence: row?.signed.report.sequence ?? 0, rollouts: snapshot.rollouts)
        reply.missingClientPages = missingPages
        reply.records = missed
        let isCurrent = outcome == .recorded && row?.isCloned == false
        if record != nil {
            reply.wanted = fleet.lostLists(in: report)
            // Clones would change the address back and forth.
            reply.profileHash = await fleet.office.value.enrollment.checkIn(
                signed.node, report: report, address: isCurrent ? report.origin?.address : nil)
        }
        if isCurrent, isProtected, !isForMembers, !fields.values("watch").isEmpty,
            fleet.reserveConnection(of: request, for: signed.node)
        {
            reply.session = fleet.sessions.open(
                for: signed, profileHash: reply.profileHash, neighbors: neighbors, in: snapshot)
        }
        // This comes after the session is opened, so that a later request ends it.
        if outcome == .recorded, report.sections != nil, let login = environment.access.site(of: request),
            login.node == key
        {
            reply.diagnostics = fleet.diagnostics.update {
                $0.take(ofSite: login.site, by: key, now: fleet.clock.now)
            }
        }
        reply.time = environment.clock.undisputedTime
        return Self.binary(reply.encoded)
    }

    /// Returns the records that the node has missed. The site's other nodes may not reach it, so a rollback ends their polls.
    private func exchangeRecords(_ report: NodeReport, of node: NodeID, at site: SiteRecord?) -> [String:
        ReleaseRecord]
    {
        let (missed, hasOtherRollbacks) = fleet.releases.exchange(
            report, of: node, published: fleet.publisher.records)
        if hasOtherRollbacks, let site, site.nodes.count > 1 {
            fleet.sessions.resetState(ofSite: site.name)
            fleet.sessions.endPolls(of: site.nodes.compactMap { try? NodeID(parsing: $0.key) })
        }
        return missed
    }

    /// Returns the sequence number from which a node must continue before its sealed reports count on this route.
    private func challenge(to signed: SignedReport, at site: String) -> UInt64? {
        guard let parent = RelayResponder.deliveringSite, parent != site else { return nil }
        let latest = fleet.table.value.rows[signed.node]?.signed.report.sequence ?? 0
        return fleet.parentChallenges.update {
            $0.challenge(signed.report.sequence, of: "\(signed.node)", through: parent, latest: latest)
        }
    }

    /// Records the enrolled site through which a report has come, in a sealed request or forwarded with its login.
    private func noteParent(
        of signed: SignedReport, at site: String, _ request: Request, latest: SignedReport
    ) {
        let (node, latest) = ("\(signed.node)", latest.report.sequence)
        // The parent may still deliver the report that another head office node has passed on.
        if isForMembers {
            return fleet.regionalParents.update { $0.dropFormerParents(of: node, latest: latest) }
        }
        let sender = RelayResponder.deliveringSite ?? fleet.environment.access.site(of: request)?.site
        fleet.regionalParents.update {
            $0.record(
                signed.report.sequence, of: node, through: sender == site ? nil : sender, latest: latest)
        }
    }

    /// A regional parent of release 0.3 stops forwarding at the first error, so a fleet with one gets an empty reply.
    private func refuse(_ report: NodeReport, _ reason: String) -> Response {
        fleet.table.value.hasOldRelay
            ? Self.binary(SyncReply(to: report, sequence: 0, rollouts: []).encoded)
            : .text(.forbidden, reason)
    }

    /// A caller protects only images that it may pull.
    /// - Returns: false if the node has to report its names again.
    private func protectImages(of signed: SignedReport, _ request: Request) async -> Bool {
        guard let names = signed.report.namesInUse else { return true }
        let environment = fleet.environment
        var (allowed, denied) = ([String](), Set<String>())
        let hosted = names.patterns.isEmpty ? [] : fleet.office.value.hostedRepositories
        for (repository, patterns) in names.patterns(in: hosted) {
            let admission = try? await environment.access.admit(request, to: .repository(repository))
                .verdict().get()
            if admission?.includesSomePrivate == true {
                allowed += patterns
            } else {
                denied.insert("\(repository)")
            }
        }
        do { try await fleet.office.value.protect(allowed, except: denied, for: signed) } catch {
            fleet.logger.error("failed to protect the images that \(signed.report.name) uses: \(error)")
            return false
        }
        return true
    }

    /// A list names its content, so the caller must be allowed to pull all of it.
    private func list(_ name: String, _ request: Request, _ access: AccessRules) async throws -> Response {
        guard let signed = fleet.site.list(named: name) else { return .text(.notFound, "no such rollout") }
        let (content, prefetcher) = (signed.rollout.namedContent, fleet.environment.prefetcher)
        let enrolled = access.site(of: request)
        // A site must be able to learn that it is no longer a target.
        if let site = enrolled.flatMap({ fleet.environment.inventory.sites[$0.site] }),
            !signed.rollout.targets(site.identity)
        {
            return try await Self.response(signed, to: request)
        }
        guard try await content.denied(to: request, by: access, prefetcher) == nil else {
            let remedy =
                isForMembers
                ? "grant it the cluster role private"
                : "grant it to "
                    + (enrolled.map { "site:\($0.site) at the head office" }
                        ?? "the site's upstream.parent_user")
            return .text(.forbidden, "this site may not pull all of the rollout's content; \(remedy)")
        }
        return try await Self.response(signed, to: request)
    }

    /// Signs an earlier revision again, with its first serial, so that it replaces no list.
    private func revision(_ id: UInt64, of name: String, _ request: Request) async throws -> Response {
        let environment = fleet.environment
        guard let newest = fleet.publisher.own(name), id < newest.id,
            let revision = fleet.publisher.records[name]?.revision(withID: id)
        else { return .text(.notFound, "this node has signed no such earlier revision") }
        guard
            try await revision.content.denied(to: request, by: environment.access, environment.prefetcher)
                == nil
        else { return .text(.forbidden, "this site may not pull all of the revision's content") }
        return try await Self.response(try SignedRollout(revision, key: environment.node.key), to: request)
    }

    private static func response(_ list: SignedRollout, to request: Request) async throws -> Response {
        let isPlain = QueryFields(request.query).values(CompressedList.queryField).isEmpty
        return binary(isPlain ? list.bytes : try await CompressedList.compress(list.bytes))
    }

    static func binary(_ bytes: [UInt8]) -> Response {
        Response(status: .ok, headers: ["Cache-Control": "no-store"], body: .array(bytes))
    }
}
