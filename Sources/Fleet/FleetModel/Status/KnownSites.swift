/// The names of real sites. A refused caller that has proven nothing is not listed under one of them, because an operator
/// would take it for that site's node and adopt it.
package struct KnownSites {
    private let contains: (String) -> Bool

    package init(contains: @escaping (String) -> Bool) { self.contains = contains }

    /// Returns whether a report names a real site as its site or as its node, in any letter case.
    package func isClaimed(by report: NodeReport) -> Bool {
        [report.site.name, report.name].contains { contains($0) || contains($0.lowercased()) }
    }
}
