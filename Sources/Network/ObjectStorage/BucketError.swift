import Support
import Upstream

/// A failed request to a bucket or for credentials. The message names the cause, and never contains a secret.
package struct BucketError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The object does not exist.
        case notFound
        /// The server is unreachable or failing.
        case unavailable
        case credentials, clock
        /// Any other error that a retry does not fix.
        case refused
    }

    /// The codes of errors that a later attempt can avoid, whatever their status.
    private static let transientCodes: Set = [
        "SlowDown", "InternalError", "ServiceUnavailable", "RequestTimeout", "OperationAborted",
        "IncompleteBody", "BadDigest", "Throttling", "RequestLimitExceeded",
    ]

    package let kind: Kind
    package let description: String
    /// How many retries the error deserves. A timeout gets none, so that an outage is reported quickly.
    private(set) var retries = 0

    package init(_ kind: Kind, _ description: String) { (self.kind, self.description) = (kind, description) }

    init(_ failure: UpstreamFailure, at location: BucketLocation, region: String) {
        guard case .refused(let refusal) = failure else {
            self.init(.unavailable, "\(location) is unavailable: \(failure)")
            switch failure {
            case .cutShort, .unreachable: retries = 2
            default: break
            }
            return
        }
        self.init(status: Int(refusal.status), XMLFragment(refusal.body), at: location, region: region)
    }

    init(status: Int, _ error: XMLFragment, at location: BucketLocation, region: String) {
        let code = Self.quote(error["Code"] ?? "status \(status)")
        let isTransient =
            Self.transientCodes.contains(code) || [408, 429, 500, 502, 503, 504].contains(status)
        let message = error["Message"].map { ": " + Self.quote($0) } ?? ""
        let (kind, text): (Kind, String) =
            switch code {
            case "NoSuchBucket": (.refused, "the bucket does not exist; create it, or correct the URL")
            case "InvalidAccessKeyId":
                (
                    .credentials,
                    "the server does not know the access key ID; check the credentials in [aws] or the environment"
                )
            case "SignatureDoesNotMatch":
                (
                    .credentials,
                    "the secret key is wrong, or a proxy changes the requests; check the credentials in [aws] or the environment"
                )
            case "ExpiredToken", "InvalidToken", "InvalidTokenId":
                (.credentials, "the session token has expired or is invalid; renew the credentials")
            case "RequestTimeTooSkewed":
                (.clock, "this machine's clock differs too much from the server's; set the clock")
            case "AuthorizationHeaderMalformed", "AuthorizationQueryParametersError", "PermanentRedirect",
                "InvalidRegion":
                (
                    .refused,
                    "the region \(region) is probably wrong; set bucket.region\(error["Region"].map { " = \"\(Self.quote($0))\"" } ?? "") (\(code)\(message))"
                )
            case _ where status == 404: (.notFound, "not found (\(code))")
            case _ where status == 403:
                (
                    .credentials,
                    "access is denied (\(code)\(message)); the credentials must allow listing, reading, writing and deleting"
                )
            default:
                (
                    status >= 500 || isTransient ? .unavailable : .refused,
                    "the server answered \(code)\(message)"
                )
            }
        self.init(kind, "\(location): \(text)")
        if isTransient { retries = 6 }
    }

    static func quote(_ text: String) -> String { TerminalText.line(String(text.prefix(200))) }
}
