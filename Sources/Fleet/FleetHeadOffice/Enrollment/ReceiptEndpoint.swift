import Access
import FleetModel
import HTTPFront
import NIOCore
import PullThrough
import Support

/// Takes the receipt with which a node requests its profile.
struct ReceiptEndpoint {
    let service: EnrollmentService
    let access: AccessRules
    let audit: any AuditLog

    /// Merges the receipt if it is valid. The caller's login then decides whether it gets a profile.
    /// - Returns: the response if the request exceeds a limit.
    func take(_ request: Request) async throws -> Response? {
        try service.store.checkReadable()
        guard request.siteToken != nil else { return nil }
        let refusals = service.store.refusals
        let client = request.client ?? "unknown"
        if access.site(of: request) == nil, refusals.isRateLimited(client) {
            return .text(
                Status(429), "too many invalid receipts from this address", headers: ["Retry-After": "60"])
        }
        defer { if access.site(of: request) == nil { refusals.countFailure(of: client) } }
        var bytes = request.body.map { Array($0.readableBytesView) } ?? []
        while let part = try await request.upload?.next() {
            bytes += part.readableBytesView
            guard bytes.count <= ReceiptRequest.byteLimit else {
                return .text(Status(413), "a receipt has at most 1 MiB")
            }
        }
        guard let returned = try? ReceiptRequest(parsing: bytes) else { return nil }
        if let receipt = service.open(returned) {
            let changes = try await service.merge(receipt)
            let site = receipt.records.sites[receipt.site]?.value.name ?? receipt.site
            let details = (["receipt of \(returned.node)"] + changes).joined(separator: "; ")
            if !changes.isEmpty {
                audit.record(AuditEvent(.site, site, client: request.client, reason: details))
            }
        }
        if access.site(of: request) == nil { refusals.nodes.update { $0.reject("\(returned.node)") } }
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
