import Support

/// The records that a site's nodes keep for a head office that loses them (Sources/Fleet/wire-formats.md).
/// It contains the key of the site's CA, so nodes get it only as a `SealedReceipt`.
package struct SiteReceipt: Sendable, Equatable {
    /// The ID of the site.
    package let site: String
    /// Without tombstones.
    package let records: Inventory
    package let removals: [Removal]

    /// Equal receipts have equal bytes.
    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.writeText(site)
        writer.writeBlock(records.encoded)
        writer.writeNumber(removals.count)
        for removal in removals {
            writer.write(removal.kind.rawValue)
            for text in [removal.id, removal.owner, removal.subject] { writer.writeText(text) }
        }
        return writer.bytes
    }

    package func hasNode(key: String) -> Bool { records.members.values.contains { $0.value.node.key == key } }
}

extension SiteReceipt {
    /// Ignores the fields that later releases append.
    package init(parsing bytes: [UInt8]) throws {
        var reader = WireReader(bytes)
        site = try reader.readText(limit: 256)
        records = try Inventory(parsing: Array(try reader.readBlock(limit: ReceiptRequest.byteLimit)))
        removals = try (0..<reader.readCount(limit: 4096)).map { _ in
            guard let kind = Removal.Kind(rawValue: try reader.read(UInt8.self)) else {
                throw WireError.malformed("unknown kind of removal")
            }
            return Removal(
                kind: kind, id: try reader.readText(limit: 256), owner: try reader.readText(limit: 256),
                subject: try reader.readText(limit: 256))
        }
    }
}
