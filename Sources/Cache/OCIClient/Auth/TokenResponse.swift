import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// The response of a token service (https://distribution.github.io/distribution/spec/auth/token/).
struct TokenResponse: Sendable, Equatable {
    /// The maximum response size, in bytes.
    static let limit: Int64 = 256 << 10
    /// The maximum token size, in bytes. A longer token does not fit in a header.
    private static let longestToken = 16 << 10
    /// The default and maximum token lifetimes, in seconds.
    private static let lifetime = (usual: 60.0, longest: 86_400.0)

    let token: String
    /// Measured from the time of the request.
    let lifetime: Duration

    /// Returns nil if the response contains no usable token.
    init?(_ bytes: [UInt8]) {
        guard let wire = try? JSONDecoder().decode(Wire.self, from: Data(bytes)),
            let token = [wire.token, wire.accessToken].compactMap({ $0 }).first(where: { !$0.isEmpty }),
            token.utf8.count <= Self.longestToken, token.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F })
        else { return nil }
        self.token = token
        let told = wire.expiresIn ?? 0
        lifetime = .seconds(told > 0 ? min(told, Self.lifetime.longest) : Self.lifetime.usual)
    }

    /// How long the token is used. A margin of a tenth of the lifetime, at least 5 s, keeps it from expiring
    /// in transit.
    var usableFor: Duration { max(.zero, lifetime - max(lifetime / 10, .seconds(5))) }

    private struct Wire: Decodable {
        enum CodingKeys: String, CodingKey {
            case token
            case accessToken = "access_token"
            case expiresIn = "expires_in"
        }
        var token: String?
        var accessToken: String?
        var expiresIn: Double?

        init(from decoder: any Decoder) throws {
            let fields = try decoder.container(keyedBy: CodingKeys.self)
            token = try fields.decodeIfPresent(String.self, forKey: .token)
            accessToken = try fields.decodeIfPresent(String.self, forKey: .accessToken)
            // Some services send the number as a string. The token is valid whatever the format.
            expiresIn =
                (try? fields.decode(Double.self, forKey: .expiresIn))
                ?? (try? fields.decode(String.self, forKey: .expiresIn)).flatMap { Double($0) }
        }
    }
}
