import FleetModel
import FleetPlan
import FleetSite
import Gossip
import Support

import class FoundationEssentials.FileManager

/// The files of `fleet/` that a head office cannot get from anywhere else: its inventory, drafts and signed lists,
/// and the last reports of its sites. They are named by their paths relative to the data directory. Calls block.
package struct RolloutBackup {
    private typealias Drafts = [String: PublishedRollout]

    private static let (drafts, reports) = ("fleet/drafts.json", "fleet/reports")

    private let dataDirectory: String

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    /// Whether the files of a snapshot include those of a head office.
    package static func isAmong(_ paths: some Sequence<String>) -> Bool {
        paths.contains { $0 == drafts || $0 == InventoryBackup.path }
    }

    private func file(_ path: String) -> StateFile { StateFile("\(dataDirectory)/\(path)") }

    private static func path(ofList name: String) -> String { "fleet/\(name)\(RolloutLibrary.suffix)" }

    /// Returns nothing if the node has never added a site or created a rollout.
    package func read() throws -> [String: [UInt8]] {
        var files: [String: [UInt8]] = [:]
        files[InventoryBackup.path] = try InventoryBackup(dataDirectory: dataDirectory).read()
        guard !files.isEmpty || FileManager.default.fileExists(atPath: file(Self.drafts).path) else {
            return [:]
        }
        let lists = try FileManager.default.contentsOfDirectory(atPath: "\(dataDirectory)/fleet")
            .filter { $0.hasSuffix(RolloutLibrary.suffix) }.map { "fleet/\($0)" }
        // A running node writes a draft before its list, so in this order every list has its draft.
        for path in lists + [Self.drafts, Self.reports] { files[path] = try file(path).read() }
        return files
    }

    /// Returns the node's own lists in `files` that the data directory lacks or has in an older version. The lists of
    /// other signers are fetched again instead, because an outdated one would move this node's tags back.
    package func missingLists(in files: [String: [UInt8]]) throws -> [SignedRollout] {
        let drafts = Self.decode(files[Self.drafts])
        return try files.values.compactMap { try? SignedRollout(parsing: $0) }.filter { saved in
            let rollout = saved.rollout
            let current = try file(Self.path(ofList: rollout.name)).read().flatMap {
                try? SignedRollout(parsing: $0)
            }
            return (rollout.removed || drafts[rollout.name] != nil)
                && (current?.rollout.serial ?? 0) < rollout.serial
        }.sorted { $0.rollout.name < $1.rollout.name }
    }

    /// Writes lists with their drafts, and the reports if the node has none. No node may be running.
    package func install(_ lists: [SignedRollout], from files: [String: [UInt8]]) async throws {
        let saved = Self.decode(files[Self.drafts])
        var drafts = Self.decode(try file(Self.drafts).read())
        for list in lists { drafts[list.rollout.name] = saved[list.rollout.name] }
        if !lists.isEmpty { try await file(Self.drafts).save(json: drafts) }
        if let reports = files[Self.reports], try file(Self.reports).read() == nil {
            try await file(Self.reports).save(reports)
        }
        for list in lists { try await file(Self.path(ofList: list.rollout.name)).save(list.bytes) }
    }

    /// Returns the site of each node, by key, that the data directory lists and that can report its images.
    package func reportingNodes() throws -> [String: String] {
        let table = try file(Self.reports).read().flatMap { try? FleetTable(parsing: $0) } ?? FleetTable()
        let inventory = try file(InventoryBackup.path).read().flatMap { try? Inventory(parsing: $0) }
        var nodes: [String: String] = [:]
        // Release 0.3.0 reports neither an origin nor its images.
        for (key, row) in table.rows where row.signed.report.origin != nil {
            nodes["\(key)"] = row.signed.report.site.name
        }
        for site in InventoryIndex(inventory ?? Inventory()).directory.sites.values {
            for node in site.nodes { nodes[node.key] = site.name }
        }
        return nodes
    }

    /// A node ignores a corrupt file too, and raises an alarm about it.
    private static func decode(_ bytes: [UInt8]?) -> Drafts {
        bytes.flatMap { try? JSONCoding.decode(Drafts.self, from: $0) } ?? [:]
    }
}
