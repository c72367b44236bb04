import Support

/// The credentials in a client's Authorization header (RFC 7617, RFC 6750).
enum ClientCredential: Equatable {
    case basic(user: String, password: String)
    case bearer(token: String)
    /// No credentials. Some clients send a Basic header with neither user nor password.
    case empty
    /// `reason` quotes nothing from the header except its scheme.
    case unusable(reason: String)

    /// The maximum length of a user's password, in bytes.
    static let limit = 8192
    /// Leaves room for a token of 16 KiB that was Base64-encoded twice: as a password, and in a registry session.
    private static let headerLimit = 30 << 10

    /// The token or password, if it has the form of a client node's login.
    var clientNodeToken: String? {
        switch self {
        case .bearer(let token), .basic(_, let token):
            token.utf8.starts(with: AccessToken.clientNodePrefix.utf8) ? token : nil
        case .empty, .unusable: nil
        }
    }

    init(parsing header: String) {
        let parts = header.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: true)
        let value = parts.count == 2 ? parts[1].trimmingPrefix { $0 == " " } : ""
        switch parts.first?.lowercased() {
        case _ where header.utf8.count > Self.headerLimit:
            self = .unusable(reason: "the Authorization header is too long")
        case "basic":
            guard let bytes = Base64.decode(value), let text = String(validating: bytes, as: UTF8.self),
                let colon = text.utf8.firstIndex(of: UInt8(ascii: ":")), !text.utf8.contains(0)
            else {
                self = .unusable(reason: "the Basic credentials are not Base64-encoded user:password")
                return
            }
            let user = String(decoding: text.utf8[..<colon], as: UTF8.self)
            let password = String(decoding: text.utf8[colon...].dropFirst(), as: UTF8.self)
            self =
                user.isEmpty && password.isEmpty
                ? .empty : .basic(user: user, password: password)
        case "bearer":
            guard !value.isEmpty, value.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && $0 != UInt8(ascii: ",") })
            else {
                self = .unusable(reason: "the Bearer token is empty or contains invalid characters")
                return
            }
            self = .bearer(token: String(value))
        case let scheme?:
            self = .unusable(
                reason:
                    "the authentication scheme \(QuotedText(scheme.prefix(40))) is not supported; use Basic or Bearer"
            )
        case nil: self = .empty
        }
    }
}
