import Access
import HTTPFront
import OperatorAPI
import StatusReport
import Support

/// The routes that list cached content, explain why content is not served, and remove content.
/// Callers see only content that they may pull.
package enum ContentRoutes {
    package typealias ListRequest = (query: ContentQuery, format: ContentListFormat)
    package typealias Listing = (body: any BodyProducer, contentType: String)
    package typealias RemovalRequest = (name: String, mode: RemovalMode)

    package enum Removal: Sendable {
        case notCached(message: String)
        case report(RemovalReport)
    }

    package static let list = OperatorRoute<ListRequest, Listing>(
        .get, "/api/v1/contents", summary: "lists cached content", access: .statusReaders,
        request: .contentList, response: .contentList, failures: failures.distinguishing([]),
        timeout: .seconds(600), audit: .changesNothing)

    /// The handler also requires the caller's right to remove that repository or module.
    package static let remove = OperatorRoute<RemovalRequest, Removal>(
        .delete, "/api/v1/contents", summary: "removes it", access: .role(.operator, "to remove content"),
        webPages: .unchecked, request: .removal, response: .removal, failures: failures,
        timeout: .seconds(600), audit: .recordedByStore(.remove))

    package static let explain = OperatorRoute<String, ContentExplanation>(
        .get, "/api/v1/contents/why", summary: "explains why content is or is not served",
        access: .role(.viewer, "to view access details"),
        request: .init(encode: { OutgoingRequest(query: [("name", $0)]) }, decode: { try $0.query.name() }),
        response: .json(.readable.withNewline), failures: failures, timeout: .seconds(120),
        audit: .changesNothing)

    package static let listSite = OperatorRoute<ContentQuery, OfflineListing>(
        .get, "/api/v1/contents/site", summary: "lists what the site can serve offline",
        access: .statusReaders,
        request: .init(encode: { OutgoingRequest(query: $0.fields) }, decode: { try ContentQuery($0.query) }),
        response: .json(.readable.withNewline), failures: siteFailures, timeout: .seconds(120),
        audit: .changesNothing)

    package static let checkSite = OperatorRoute<OfflineQuestion, OfflineAnswer>(
        .post, "/api/v1/contents/site", summary: "checks named content", access: .statusReaders,
        request: .json(), response: .json(.readable.withNewline), failures: siteFailures,
        timeout: .seconds(120), audit: .changesNothing)

    private static let siteFailures = FailureFormat.text([.usage: 400, .unavailable: 503]).distinguishing([
        400
    ])

    private static let failures = FailureFormat.text(
        [.usage: 400, .noPermission: 403], types: [(RemovalRefusal.self, 403)]
    ).distinguishing([400, 403])

    package static func handlers(_ contents: StoreContents, site: SiteContents, access: AccessRules)
        -> [OperatorHandler]
    {
        [
            list.handler { request, caller in
                let viewer = await StatusViewer(caller.request, access, admission: caller.admission)
                let body = try await contents.list(request.query, request.format, for: viewer)
                return (body, request.format.contentType)
            },
            remove.handler { removal, caller in
                let request = caller.request
                let report = try await contents.remove(
                    removal.name, removal.mode, client: request.remoteAddress?.ipAddress,
                    user: caller.admission.user
                ) { action, resource in
                    let admission = try await access.admit(request, to: resource).verdict().get()
                    if let refusal = admission.refusal(of: action, on: resource, request) { throw refusal }
                }
                return report.map { .report($0) } ?? .notCached(message: "\(removal.name) is not cached")
            },
            explain.handler { name, caller in
                let viewer = await StatusViewer(caller.request, access, admission: caller.admission)
                var account = try await contents.account(of: name, for: viewer)
                account.offline = await site.item(of: try await contents.target(named: name), for: viewer)
                return account
            },
            listSite.handler { query, caller in
                try await site.list(
                    query, for: await StatusViewer(caller.request, access, admission: caller.admission))
            },
            checkSite.handler { question, caller in
                let viewer = await StatusViewer(caller.request, access, admission: caller.admission)
                return try await site.answer(question, for: viewer)
            },
        ]
    }
}

extension RequestFormat where Input == ContentRoutes.ListRequest {
    fileprivate static var contentList: Self {
        Self(
            encode: { OutgoingRequest(query: $0.query.fields, headers: [("Accept", $0.format.contentType)]) },
            decode: { request in
                let wantsLines = request.headers["Accept"] == ContentListFormat.lines.contentType
                return (try ContentQuery(request.query), wantsLines ? .lines : .json)
            })
    }
}

extension ResponseFormat where Output == ContentRoutes.Listing {
    fileprivate static var contentList: Self {
        Self(
            encode: { listing in
                Response(
                    status: .ok,
                    headers: ["Content-Type": listing.contentType, "Cache-Control": "no-store"],
                    body: .stream(length: nil, listing.body))
            }, decode: { ($0.body, $0.contentType) })
    }
}

extension RequestFormat where Input == ContentRoutes.RemovalRequest {
    fileprivate static var removal: Self {
        Self(
            encode: { request in
                let flags: [RemovalMode: String] = [
                    .dryRun: "dry_run", .confirmed: "confirm", .forgettingChecksums: "forget_checksum",
                ]
                var outgoing = OutgoingRequest(query: [("name", request.name)])
                if let flag = flags[request.mode] { outgoing.query.append((flag, "true")) }
                return outgoing
            },
            decode: { request in
                let fields = request.query
                let name = try fields.name()
                let isDryRun = try fields.flag("dry_run")
                let isConfirmed = try fields.flag("confirm")
                if isDryRun { return (name, .dryRun) }
                if try fields.flag("forget_checksum") { return (name, .forgettingChecksums) }
                return (name, isConfirmed ? .confirmed : .unconfirmed)
            })
    }
}

extension ResponseFormat where Output == ContentRoutes.Removal {
    /// Pinned content gets 409.
    fileprivate static var removal: Self {
        Self(
            statuses: [200, 404, 409],
            encode: { removal in
                switch removal {
                case .notCached(let message): .text(.notFound, message)
                case .report(let report):
                    .json(
                        try JSONStyle.readable.withNewline.encode(report),
                        status: report.pins.isEmpty ? .ok : Status(409))
                }
            },
            decode: { response in
                let body = try await response.bytes()
                if response.status == 404 {
                    return .notCached(message: String(decoding: body, as: UTF8.self))
                }
                return .report(try JSONStyle.readable.decode(RemovalReport.self, from: body))
            })
    }
}
