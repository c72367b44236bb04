import ChunkStore
import PeerExchange
import Support

/// In a cluster, the validator of a mutable name ends with a `NameRecord`, so that the store writes and removes the
/// two together (Sources/ChunkStore/store-format.md).
extension Reference {
    /// Printable, because release 0.5.0 exports the whole validator, and bundles admit no control characters.
    private static let separator = UInt8(ascii: "|")
    /// Ends a record that has a successor, so that a cache hit need not decode it.
    private static let outdatedMark = UInt8(ascii: "!")

    /// The validator that the upstream sent.
    package var upstreamValidator: String? {
        guard let validator, let end = validator.utf8.firstIndex(of: Self.separator) else { return validator }
        return end == validator.startIndex ? nil : String(decoding: validator.utf8[..<end], as: UTF8.self)
    }

    /// Whether the next request must ask the upstream, however young the reference is.
    package var needsRevalidation: Bool { isFromPeers || validator?.utf8.last == Self.outdatedMark }

    /// Whether an operator has imported the name, on this node or on a peer that it trusts.
    package var isImported: Bool {
        origin == .imported || isFromPeers && record?.observation.isImported == true
    }

    var record: NameRecord? {
        get {
            guard let text = validator?.utf8, let start = text.firstIndex(of: Self.separator) else {
                return nil
            }
            let encoded = text[start...].dropFirst().prefix { $0 != Self.outdatedMark }
            return Base64.decode(String(decoding: encoded, as: UTF8.self)).flatMap {
                try? NameRecord(parsing: $0)
            }
        }
        set {
            let suffix = newValue.map {
                "|" + Base64.encode($0.encoded) + ($0.observation.successor == nil ? "" : "!")
            }
            validator = suffix.map { (upstreamValidator ?? "") + $0 } ?? upstreamValidator
        }
    }
}
