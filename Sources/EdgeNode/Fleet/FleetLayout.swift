import FleetModel
import Glibc
import StatusUI
import Support

/// Formats lists that grow with the fleet. Each list says what it leaves out.
struct FleetLayout {
    private static let rowLimit = 30
    private static let groupLimit = 10
    private static let memberLimit = 5

    /// Only a terminal gets shortened lists, so that `grep` and `less` find every site.
    var isShortened = isatty(STDOUT_FILENO) == 1

    /// One line for a problem of one site, and two for a problem of several.
    /// - Parameter details: further lines about a group, such as a program's output.
    func lines(of groups: [ProblemGroup], noun: String, details: (ProblemGroup) -> [String] = { _ in [] })
        -> [String]
    {
        let shown = groups.prefix(isShortened ? Self.groupLimit : .max)
        var lines: [String] = []
        for group in shown {
            let members = group.members.map(\.text)
            if members.count == 1 {
                lines.append("\(members[0]): \(group.text)")
            } else {
                lines.append("\(members.count) sites: \(group.text)")
                lines.append("  " + abridged(members, to: isShortened ? Self.memberLimit : .max))
            }
            lines += details(group)
        }
        if groups.count > shown.count {
            lines.append(Self.remainder(pluralize(groups.count - shown.count, "more \(noun)")))
        }
        return lines.map(TerminalText.line)
    }

    /// - Parameter state: the word by which the sites that are left out are counted.
    /// - Parameter table: makes the table of the sites that are shown.
    func lines(
        ofSites sites: [FleetStatus.Site], state: (FleetStatus.Site) -> String,
        table: (ArraySlice<FleetStatus.Site>) -> Table
    ) -> [String] {
        let shown = sites.prefix(isShortened ? Self.rowLimit : .max)
        let lines = table(shown).lines
        let rest = sites.dropFirst(shown.count).map(state)
        guard !rest.isEmpty else { return lines }
        let counts = Dictionary(rest.map { ($0, 1) }, uniquingKeysWith: +).sorted { $0.key < $1.key }
        let states = counts.map { "\($0.value) \($0.key)" }.joined(separator: ", ")
        return lines + [Self.remainder("\(pluralize(rest.count, "more site")) (\(states))")]
    }

    private static func remainder(_ what: String) -> String { "and \(what); add `| less` to see all" }
}
