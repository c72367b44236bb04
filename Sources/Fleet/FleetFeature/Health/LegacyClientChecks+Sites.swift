import NodeHealth
import StatusModel
import Support

extension LegacyClientChecks {
    /// - Parameter names: the head office's sites that accept them.
    static func findings(ofSites names: [String]) -> [Finding] {
        guard !names.isEmpty else { return [] }
        let sites = names.sorted().abbreviatedList(limit: 5)
        return [
            warning(for: "a removed node of \(sites)", run: "here: sudo edgenode site secure-clients '*'")
        ]
    }
}
