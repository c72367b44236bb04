import Access
import FleetModel
import Gossip
import HTTPFront
import PullThrough
import Support

/// Takes the receipt with which a node requests its profile.
struct ReceiptEndpoint {
    /// While recovery is closed, a receipt cannot admit an unknown login, and only tells the operator to open recovery.
    /// One with more bytes than this is refused unread.
    private static let closedLimit = 64 << 10

    let service: EnrollmentService
    let access: AccessRules
    let audit: any AuditLog

    /// Merges the receipt if it is valid and recovery is open. The caller's login then decides whether it gets a profile.
    /// - Returns: the response if the request exceeds a limit or is refused.
    func take(_ request: Request) async throws -> Response? {
        try service.store.checkReadable()
        guard request.siteToken != nil else { return nil }
        let refusals = service.store.refusals
        let client = request.client ?? "unknown"
        let isEnrolled = access.site(of: request) != nil
        if !isEnrolled, refusals.isRateLimited(client) {
            return .text(
                Status(429), "too many invalid receipts from this address", headers: ["Retry-After": "60"])
        }
        let length = request.headers["Content-Length"].flatMap { Int($0) } ?? 0
        guard isEnrolled || service.store.recovery.isOpen || length <= Self.closedLimit else { return nil }
        if isEnrolled { request.upload?.admit() }
        let bytes = try await request.readBody(upTo: ReceiptRequest.byteLimit)
        defer { if access.site(of: request) == nil { refusals.countFailure(of: client) } }
        guard let bytes else { return .text(Status(413), "a receipt has at most 1 MiB") }
        guard let returned = try? ReceiptRequest(parsing: bytes) else { return nil }
        let key = "\(returned.node)"
        if let receipt = service.open(returned),
            let refusal = try await take(receipt, sealed: returned.receipt, from: key, request)
        {
            return refusal
        }
        if access.site(of: request) == nil { refusals.nodes.update { $0.reject(key) } }
        if service.store.directory.suspendedKeys.contains(key) {
            throw AccessDenial.unauthorized(reason: SiteDirectory.suspensionReason)
        }
        return nil
    }

    /// - Returns: the response if the receipt is refused.
    private func take(_ receipt: SiteReceipt, sealed: [UInt8], from key: String, _ request: Request)
        async throws
        -> Response?
    {
        let recovery = service.store.recovery
        let review = service.store.read {
            ReceiptReview(receipt, from: key, in: $0, now: EnrollmentService.now)
        }
        if recovery.isOpen {
            let changes = try await service.merge(review)
            let site = receipt.records.sites[receipt.site]?.value.name ?? receipt.site
            let details = (["receipt of \(key)"] + changes).joined(separator: "; ")
            if !changes.isEmpty {
                audit.record(AuditEvent(.site, site, client: request.client, reason: details))
            }
        } else if review.hasNews {
            if !service.store.refusals.nodes.value.isDismissed(key) {
                recovery.noteRefusal(of: .receipt(receipt), from: review.source, key: key)
            }
            guard access.site(of: request) != nil else {
                throw AccessDenial.unauthorized(reason: RecoveryStore.closedReason)
            }
            // A profile would replace the node's settings, and the only copy of the lost records.
            return .text(Status(503), RecoveryStore.closedReason)
        }
        if access.site(of: request)?.node == key {
            let ids = review.changes.map(\.id).sorted()
            recovery.keep(
                ids.isEmpty ? nil : .init(text: Base64URL.encode(sealed), changes: ids), ofNode: key)
        }
        return nil
    }
}

extension Request {
    /// The bearer token of an enrolled node, whether it is valid or not.
    var siteToken: String? {
        let scheme = "Bearer "
        guard mayCarrySecrets, let header = headers["Authorization"],
            header.hasPrefix(scheme + AccessToken.sitePrefix)
        else { return nil }
        return String(header.dropFirst(scheme.count))
    }
}
