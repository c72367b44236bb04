import PeerExchange

/// Checks that successive responses from a parent are parts of the same body.
package struct BodyParts: Sendable {
    private let total: Int64?
    private var validator: String?

    /// A `BodyPrefix` tag is not a validator, because later parts do not carry it.
    package init(_ first: TunneledResponse) {
        let tag = first.value("etag")
        (total, validator) = (first.total, tag.flatMap { BodyPrefix(tag: $0) == nil ? $0 : nil })
    }

    /// Checks the next response. The parent has no validator while it is still fetching a file whose digest
    /// is unknown, so a validator may first appear in a later part.
    /// - Returns: false if the response cannot be the next part.
    package mutating func takes(_ next: TunneledResponse) -> Bool {
        guard next.status == 200, total == nil || next.total == nil || next.total == total,
            validator == nil || next.value("etag") == validator
        else { return false }
        validator = next.value("etag")
        return true
    }
}

extension TunneledResponse {
    func value(_ name: String) -> String? { fields.first { $0.name.lowercased() == name }?.value }
}
