import Support

extension ReportSections {
    private static let recordsTag = Tag(12)
    /// The numbers of ended rollbacks that are tried for each record. The head office remembers the earlier ones.
    private static let endedLimits = [2, 1, 0]

    /// Adds the record of each entry, in the order of their names. A node without any needs no section.
    mutating func addRecords(of entries: [String: NodeReport.Entry]) {
        guard entries.values.contains(where: { $0.record != nil }) else { return }
        for limit in Self.endedLimits {
            var writer = WireWriter()
            for (_, entry) in entries.sorted(by: { $0.key < $1.key }) {
                ReleaseRecord.write(entry.record, to: &writer, serial: entry.serial, endedLimit: limit)
            }
            self[Self.recordsTag] = writer.bytes
            if writer.bytes.count <= Self.byteLimit { return }
        }
    }

    /// Moves the records to their entries. What follows a malformed record is ignored.
    mutating func moveRecords(to entries: inout [String: NodeReport.Entry]) {
        guard let bytes = self[Self.recordsTag].take() else { return }
        var reader = WireReader(bytes)
        for (name, entry) in entries.sorted(by: { $0.key < $1.key }) {
            do { entries[name]?.record = try ReleaseRecord(from: &reader, serial: entry.serial) } catch {
                return
            }
        }
    }
}
