import GoModule

/// The result of checking a module file's checksum (docs/go-modules.md). The checksum database that covers
/// the module decides; without one, the first checksum seen does.
enum SumVerdict: Hashable, Sendable {
    /// The checksum matches the database's record.
    case verified
    /// The checksum matches the pin.
    case pinned
    /// No checksum was seen before, so this one must be pinned.
    case firstSeen
    /// The checksum can be neither confirmed nor refuted.
    case unverified(reason: String)
    /// The checksum is wrong. `expected` gives the right one and its source, as in "the checksum database has
    /// h1:...".
    case mismatch(expected: String)

    /// - Parameters:
    ///   - record: the database's response; nil if no database covers the module.
    ///   - pin: the first checksum seen; used only without a database.
    init(found: GoSumLine, record: SumLookup?, pin: String?) {
        switch record {
        case .sums(let lines):
            let known = lines.filter { $0.module == found.module && $0.subject == found.subject }
            if known.contains(found) {
                self = .verified
            } else if let expected = known.first {
                self = .mismatch(expected: "the checksum database has \(expected.hash)")
            } else {
                self = .unverified(reason: "the checksum database record has no checksum for this file")
            }
        case .notFound(let reason), .unreachable(let reason), .invalid(let reason):
            self = .unverified(reason: reason)
        case nil:
            guard let pin else {
                self = .firstSeen
                return
            }
            self =
                pin == found.hash.description
                ? .pinned
                : .mismatch(expected: "the checksum recorded when this node first saw the file is \(pin)")
        }
    }
}
