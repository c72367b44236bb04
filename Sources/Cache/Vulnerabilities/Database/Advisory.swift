import GoModule

/// An entry of the Go vulnerability database, in the OSV format.
package struct Advisory: Decodable, Sendable {
    struct Affected: Decodable, Sendable {
        struct Package: Decodable, Sendable { var name: String }
        struct Event: Decodable, Sendable { var introduced: Bound?, fixed: Bound? }
        struct Range: Decodable, Sendable { var type: String, events: [Event] }

        var package: Package
        var ranges: [Range]?
    }

    /// An end of a range. It is parsed once, because the policy compares it on every request for a zip.
    struct Bound: Decodable, Sendable {
        let text: String
        /// Nil for "0", which is before every version, and for an invalid version.
        let version: SemanticVersion?

        init(from decoder: any Decoder) throws {
            text = "v" + (try decoder.singleValueContainer().decode(String.self))
            version = text == "v0" ? nil : SemanticVersion(text)
        }
    }

    package var id: String
    package var summary: String?
    package var aliases: [String]?
    var withdrawn: String?
    var affected: [Affected]?
}

/// An advisory that affects a version.
package struct Vulnerability: Sendable {
    package let advisory: Advisory
    /// The first later version that it does not affect.
    package let fixed: String?
}

extension Advisory {
    /// Returns nil if the version is not affected. An invalid bound widens its range.
    func effect(on version: SemanticVersion, of path: String) -> Vulnerability? {
        func isBefore(_ left: SemanticVersion?, _ right: SemanticVersion?) -> Bool {
            guard let right else { return false }
            return left.map { SemanticVersion.compare($0, right) < 0 } ?? true
        }
        for entry in affected ?? [] where entry.package.name == path {
            let ranges = (entry.ranges ?? []).filter { $0.type == "SEMVER" && !$0.events.isEmpty }
            if ranges.isEmpty { return Vulnerability(advisory: self, fixed: nil) }
            for range in ranges {
                let starts = range.events.compactMap(\.introduced).filter { !isBefore(version, $0.version) }
                guard let start = starts.max(by: { isBefore($0.version, $1.version) }) else { continue }
                let fix = range.events.compactMap(\.fixed).filter { isBefore(start.version, $0.version) }
                    .min { isBefore($0.version, $1.version) }
                if let fix, !isBefore(version, fix.version) { continue }
                return Vulnerability(advisory: self, fixed: fix?.text)
            }
        }
        return nil
    }
}
