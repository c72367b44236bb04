import Gossip
import Support

/// A login token of format 2, which stores groups compactly. Nodes of version 0.3.0 refuse it.
package struct PackedLogin: SignedDocument {
    package static let domain = "edgenode-login-v2\n"

    /// Without the labels of groups.
    private var login: LoginToken
    private var groups: [String] = []
    /// The groups whose names are lowercase UUIDs: 16 bytes for each, in base64url.
    private var uuids = ""

    init(_ token: LoginToken) {
        let prefix = "group:\(token.provider)/"
        login = token
        login.labels.removeAll { $0.utf8.starts(with: prefix.utf8) }
        var packed: [UInt8] = []
        for group in token.labels.values(after: prefix) {
            let digits = String(decoding: group.utf8.filter { $0 != UInt8(ascii: "-") }, as: UTF8.self)
            if let bytes = Hex.decode(digits), bytes.count == 16, Self.uuid(bytes[...]) == group {
                packed += bytes
            } else {
                groups.append(group)
            }
        }
        uuids = Base64URL.encode(packed)
    }

    /// Nil if the groups are malformed.
    package var unpacked: LoginToken? {
        guard let bytes = uuids.isEmpty ? [] : Base64URL.decode(uuids), bytes.count % 16 == 0 else {
            return nil
        }
        let names = groups + stride(from: 0, to: bytes.count, by: 16).map { Self.uuid(bytes[$0..<$0 + 16]) }
        var token = login
        token.labels += names.map { "group:\(login.provider)/\($0)" }
        return token
    }

    private static func uuid(_ bytes: ArraySlice<UInt8>) -> String {
        var text = Array(Hex.encode(Array(bytes)).utf8)
        for position in [20, 16, 12, 8] { text.insert(UInt8(ascii: "-"), at: position) }
        return String(decoding: text, as: UTF8.self)
    }
}
