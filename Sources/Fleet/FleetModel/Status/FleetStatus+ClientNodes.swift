import Problems

extension FleetStatus {
    /// The numbers of a site's client nodes, and their problems. `MachineList` has the machines themselves.
    package struct ClientNodes: Codable, Sendable, Equatable {
        /// A client node that is on, and has problems or alarms.
        package struct Affected: Codable, Sendable, Equatable {
            package var name: String
            package var activeProblems: [Problem]
            package var alarmDetails: [Problem]
        }

        private static let affectedLimit = 64

        package var on = 0
        package var off = 0
        package var unknown = 0
        /// At most 64, and those with errors first.
        package var withProblems: [Affected] = []

        init() {}

        init(_ site: SiteClientNodes) {
            let online = site.nodes.filter { $0.presence == .on }.map(\.state)
            on = online.count
            off = site.nodes.count { $0.presence == .off }
            unknown = site.nodes.count - on - off + site.unlisted
            let affected = online.filter { !$0.problems.isEmpty || !$0.alarms.isEmpty }
            let ordered =
                affected.filter { !$0.problems.errors.isEmpty } + affected.filter(\.problems.errors.isEmpty)
            withProblems = ordered.prefix(Self.affectedLimit).map {
                Affected(
                    name: $0.name, activeProblems: $0.problems.map { $0.wordedAsClaim(of: nil) },
                    alarmDetails: $0.alarms.map { $0.wordedAsClaim(of: nil) })
            }
        }

        package var count: Int { on + off + unknown }

        /// For example, `18 on, 2 off`.
        package var label: String {
            let counts = [(on, "on"), (off, "off"), (unknown, "unknown")].filter { $0.0 > 0 }
            return counts.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
        }

        func hidingMessages(behind placeholder: String) -> ClientNodes {
            var view = self
            view.withProblems = withProblems.map {
                Affected(
                    name: $0.name,
                    activeProblems: $0.activeProblems.map { $0.hidingClaim(behind: placeholder) },
                    alarmDetails: $0.alarmDetails.map { $0.hidingClaim(behind: placeholder) })
            }
            return view
        }
    }
}
