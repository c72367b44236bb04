import Support

/// An image or module that clients of a node have recently failed to pull.
package struct FailedPull: Codable, Sendable, Equatable {
    /// The most entries that a report has.
    package static let countLimit = 3
    /// In bytes, for the name and for the reason.
    package static let textLimit = 160

    /// For example, `quay.io/team/exporter:1`.
    package var name: String
    package var reason: String
    /// The number of clients whose last attempt has failed.
    package var clients: Int

    package init(name: String, reason: String, clients: Int) {
        self.name = name
        self.reason = reason
        self.clients = clients
    }

    /// For example, `2 clients failed to pull quay.io/team/exporter:1: the registry is unreachable`.
    package var summary: String { "\(pluralize(clients, "client")) failed to pull \(name): \(reason)" }

    /// Replaces the name and the reason, which can name content too.
    package func hiding(behind placeholder: String) -> FailedPull {
        FailedPull(name: "(hidden)", reason: placeholder, clients: clients)
    }

    static func write(_ entries: [FailedPull]?, to writer: inout WireWriter, detailLimit: Int) {
        let written = entries?.prefix(countLimit)
        writer.writeOptional(written.map { Int64($0.count) })
        for entry in written ?? [] {
            writer.writeTruncated(entry.name, limit: min(textLimit, detailLimit))
            writer.writeTruncated(entry.reason, limit: min(textLimit, detailLimit))
            writer.writeOptional(Int64(entry.clients))
        }
    }

    /// Accepts more entries than this release writes. Returns nil if the node does not know.
    static func read(from reader: inout WireReader) throws(WireError) -> [FailedPull]? {
        guard let count = try reader.readOptional() else { return nil }
        guard count <= 16 else { throw .malformed("the report has too many failed pulls") }
        var entries: [FailedPull] = []
        for _ in 0..<count {
            let name = try reader.readTruncated() ?? ""
            let reason = try reader.readTruncated() ?? ""
            let clients = Int(try reader.readOptional() ?? 0)
            entries.append(
                FailedPull(name: name.printableASCII, reason: reason.printableASCII, clients: clients))
        }
        return entries
    }
}
