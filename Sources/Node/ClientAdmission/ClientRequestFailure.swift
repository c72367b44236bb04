import FoundationEssentials
import HTTPFront
import NodeTrust

/// A member's refusal of a client node's request, with a message that names the remedy.
package struct ClientRequestFailure: Error, Sendable, CustomStringConvertible {
    package let status: Status
    package let description: String
}

extension ClientRequestFailure {
    init(_ obstacle: MemberStanding.Obstacle) {
        status = Status(ClientProfile.memberRemovedStatus)
        description = obstacle.reason
    }

    init(_ refusal: ClientRefusal, at standing: MemberStanding) {
        func time(_ seconds: Int64) -> String { Date(timeIntervalSince1970: Double(seconds)).ISO8601Format() }
        let remedy = "get a new token \(standing.tokenCommand)"
        switch refusal {
        case .invalidRequest(let reason):
            status = .badRequest
            description = reason
        case .unknownToken:
            status = .forbidden
            description =
                "the client token is for another site or cluster, or its keys have changed; \(remedy)"
        case .revokedToken:
            status = .forbidden
            description = "the client token was revoked; \(remedy)"
        case .expiredToken(let expires, let now):
            status = .forbidden
            description =
                "the client token expired at \(time(expires)), and this member's clock shows \(time(now)); "
                + "if that clock is right, \(remedy)"
        case .clockBehind(let issued, let now):
            status = .forbidden
            description =
                "the client token was created at \(time(issued)), but this member's clock shows \(time(now)); "
                + "correct the clock that is wrong"
        case .unknownLogin:
            status = .unauthorized
            description = "the login of this client node is not valid here; to join again, \(remedy)"
        case .removed:
            status = Status(ClientProfile.removedStatus)
            description = "this client node was removed; to join again, \(remedy)"
        }
    }
}
