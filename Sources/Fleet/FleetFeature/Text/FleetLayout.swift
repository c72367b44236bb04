import FleetModel
import Glibc
import NodeRuntime
import StatusUI
import Support

/// Formats lists that grow with the fleet. Each list says what it leaves out.
struct FleetLayout {
    private static let rowLimit = 30
    private static let groupLimit = 10
    private static let variantLimit = 5
    private static let memberLimit = 5

    /// Only a terminal gets shortened lists, so that `grep` and `less` find every site.
    var isShortened = isatty(STDOUT_FILENO) == 1

    /// - Parameter details: further lines about a group, such as a program's output.
    func lines(of groups: [ProblemGroup], noun: String, details: (ProblemGroup) -> [String] = { _ in [] })
        -> [String]
    {
        let shown = groups.prefix(isShortened ? Self.groupLimit : .max)
        var lines = shown.flatMap { self.lines(of: $0) + details($0) }
        if groups.count > shown.count {
            lines.append(Self.remainder(pluralize(groups.count - shown.count, "more \(noun)")))
        }
        return lines.map(TerminalText.line)
    }

    /// One line for a problem of one site, and two for a problem of several. The variants of several sites follow a
    /// heading.
    private func lines(of group: ProblemGroup) -> [String] {
        let members = group.members.map(\.text)
        let heading = "\(members.count == 1 ? members[0] : "\(members.count) sites"): \(group.text)"
        guard !group.variants.isEmpty else {
            guard members.count > 1 else { return [heading] }
            return [heading, "  " + abridged(members, to: isShortened ? Self.memberLimit : .max)]
        }
        let shown = group.variants.prefix(isShortened ? Self.variantLimit : .max)
        var variants = shown.flatMap { lines(of: $0) }
        let omitted = group.variants.count - shown.count
        if omitted > 0 { variants.append(Self.remainder("\(omitted) more of this kind")) }
        return members.count == 1 ? variants : [heading] + variants.map { "  \($0)" }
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
