import GoModule

/// An entry of the Go vulnerability database, in the OSV format.
package struct Advisory: Decodable, Sendable {
    struct Affected: Decodable, Sendable {
        struct Package: Decodable, Sendable { var name: String }
        struct Event: Decodable, Sendable { var introduced: String?, fixed: String? }
        struct Range: Decodable, Sendable { var type: String, events: [Event] }

        var package: Package
        var ranges: [Range]?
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
    /// Returns nil if the version is not affected.
    func effect(on module: ModuleIdentity) -> Vulnerability? {
        // "0" is before every version.
        func isBefore(_ left: String, _ right: String) -> Bool {
            guard let one = SemanticVersion("v" + left), let other = SemanticVersion("v" + right),
                left != "0", right != "0"
            else { return left == "0" && right != "0" }
            return SemanticVersion.compare(one, other) < 0
        }
        let version = String(module.version.text.dropFirst())
        for entry in affected ?? [] where entry.package.name == module.path.text {
            let ranges = (entry.ranges ?? []).filter { $0.type == "SEMVER" && !$0.events.isEmpty }
            if ranges.isEmpty { return Vulnerability(advisory: self, fixed: nil) }
            for range in ranges {
                let fixes = range.events.compactMap(\.fixed)
                guard
                    let start = range.events.compactMap(\.introduced).filter({ !isBefore(version, $0) }).max(
                        by: isBefore),
                    !fixes.contains(where: { isBefore(start, $0) && !isBefore(version, $0) })
                else { continue }
                return Vulnerability(
                    advisory: self,
                    fixed: fixes.filter { isBefore(version, $0) }.min(by: isBefore).map { "v" + $0 })
            }
        }
        return nil
    }
}
