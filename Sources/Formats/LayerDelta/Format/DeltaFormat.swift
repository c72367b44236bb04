/// A version of the delta format (Sources/Formats/delta-format.md). A sender uses the newest one that the receiver
/// knows.
package enum DeltaFormat: UInt8, CaseIterable, Comparable, Sendable {
    case v1 = 1
    case v2 = 2

    package static let newest = DeltaFormat.v2

    /// The most bases that a delta may have.
    package var baseLimit: Int { self == .v1 ? 4 : 32 }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
