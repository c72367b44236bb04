import FleetModel
import Support

/// The site inventory in a backup. Calls block.
package struct InventoryBackup {
    /// Relative to the data directory.
    package static let path = "fleet/inventory.jsonl"

    private let dataDirectory: String
    private var file: StateFile { StateFile("\(dataDirectory)/\(Self.path)") }

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    /// Opens recovery, makes the node await the sites that joined after the backup, and returns notes for the operator.
    /// - Parameter snapshotTime: seconds since 1970.
    package func markRestored(snapshotTime: Int64) throws -> [String] {
        try RefusalStore.markRestored(directory: "\(dataDirectory)/fleet")
        try RecoveryStore.open(directory: "\(dataDirectory)/fleet", snapshotTime: snapshotTime)
        return [
            "recovery is open for \(RecoveryWindow.days) days from the next start; the settings, rollouts and removals "
                + "that sites return wait for edgenode fleet approve, and edgenode fleet lists them",
            "nodes that joined after the snapshot return by themselves, and edgenode site list marks them; edgenode "
                + "fleet lists those that cannot, such as nodes of release 0.4.0",
            "a site, node or token that was removed after the snapshot has access again until another head office "
                + "node or a site's receipt reports the removal, and some removals reach neither; repeat them, and "
                + "any change that narrowed a scope",
        ]
    }

    /// Returns nil if the node has no inventory.
    /// - Throws: if it is corrupt, so that it cannot displace the snapshots with an intact one.
    func read() throws -> [UInt8]? {
        guard let bytes = try file.read() else { return nil }
        do { return try Inventory(parsing: bytes).encoded } catch {
            throw CommandFailure(
                .badData, "cannot read \(file.path): \(error); stop the node and run edgenode restore")
        }
    }

    /// Merges the inventory in `files` into that of the data directory, and returns notes for the operator. There are
    /// none if the data directory lacks nothing.
    /// - Parameter obstacle: why nothing may be written, such as a running node.
    package func restore(from files: [String: [UInt8]], obstacle: String?) throws -> [String] {
        guard let saved = try files[Self.path].map({ try Inventory(parsing: $0) }) else { return [] }
        let bytes = try file.read()
        let current = bytes.flatMap { try? Inventory(parsing: $0) }
        let merged = current.map { InventoryMerge(saved, into: InventoryIndex($0)).index.inventory } ?? saved
        guard merged != current else { return [] }
        if let obstacle { return ["the site list was not restored: \(obstacle)"] }
        var notes = ["restored the site list"]
        if let bytes, current == nil {
            try StateFile(file.path + ".corrupt").write(bytes)
            notes.append("the unreadable site list is in \(file.path).corrupt")
        }
        try file.write(merged.encoded)
        return notes
    }
}
