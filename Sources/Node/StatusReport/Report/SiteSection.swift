/// The part of a node's status that the fleet declares.
package protocol SiteStatus: Sendable, Codable, Equatable {
    /// The value without any text that can name content.
    var publicView: Self { get }
    /// The errors of a node that runs release 0.5.0 or earlier, which sends no list of problems.
    var errorsOfOlderNode: [String] { get }

    /// Returns the rows for `edgenode status`, each with its label.
    /// - Parameter time: formats a number of seconds.
    func rows(time: (Int) -> String) -> [(String, String)]
}

extension SiteStatus {
    fileprivate func equals(_ other: (any SiteStatus)?) -> Bool { self == other as? Self }
}

/// The field `site` of a node's status. It is encoded as its content.
package struct SiteSection: Sendable, Codable, Equatable {
    private static let typeKey = CodingUserInfoKey(rawValue: "SiteStatus")

    /// Nil if the decoder was given no type for it.
    package let content: (any SiteStatus)?

    package init(_ content: any SiteStatus) { self.content = content }

    /// Returns the `userInfo` with which a decoder reads the content as `type`.
    package static func userInfo(decoding type: (any SiteStatus.Type)?) -> [CodingUserInfoKey: any Sendable] {
        guard let typeKey, let type else { return [:] }
        return [typeKey: type]
    }

    package init(from decoder: any Decoder) throws {
        if let key = Self.typeKey, let type = decoder.userInfo[key] as? any SiteStatus.Type {
            content = try type.init(from: decoder)
        } else {
            content = nil
        }
    }

    package func encode(to encoder: any Encoder) throws {
        if let content { return try content.encode(to: encoder) }
        var container = encoder.singleValueContainer()
        try container.encodeNil()
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.content?.equals(right.content) ?? (right.content == nil)
    }
}
