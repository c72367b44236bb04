/// The result of reloading the configuration of a running node.
package struct ReloadReport: Codable, Sendable, Equatable {
    /// The changed sections and keys that were applied, such as `access` or `log.level`. `[bandwidth]` appears
    /// under its released name, `line`.
    package var taken: [String] = []
    /// The changed sections and keys that take effect only after a restart.
    package var needRestart: [String] = []

    package init() {}

    /// The report as text for command output and logs.
    package var lines: [String] {
        let applied = taken.map { $0 == BandwidthSettings.reportName ? BandwidthSettings.tableName : $0 }
        var lines = [applied.isEmpty ? "no changes applied" : "applied: \(applied.joined(separator: ", "))"]
        if !needRestart.isEmpty {
            lines.append("restart the node to apply: \(needRestart.joined(separator: ", "))")
        }
        return lines
    }
}
