import Support

/// The section with the code and the facts of each failed pull (Sources/Fleet/wire-formats.md). The name and the
/// reason are in the report's list of failed pulls, which release 0.5.0 reads too.
extension ReportSections {
    private static let failedPullsTag = Tag(7)
    private static let wordLimit = 32
    private static let factLimit = 8
    /// In bytes. Three entries with a pattern of this length fit in a section.
    private static let patternLimit = 280

    /// Leaves the section out if no pull has a code.
    package mutating func addCauses(of failedPulls: [FailedPull]?) {
        let pulls = (failedPulls ?? []).prefix(FailedPull.countLimit)
        guard pulls.contains(where: { $0.code != nil }) else { return }
        var writer = WireWriter()
        writer.writeNumber(pulls.count)
        for pull in pulls {
            writer.writeTruncated(pull.code, limit: Self.wordLimit)
            // A shortened pattern would name other content.
            guard let pattern = pull.pattern, pattern.utf8.count <= Self.patternLimit else {
                writer.writeNumber(0)
                continue
            }
            writer.writeNumber(1)
            writer.writeText("pattern")
            writer.writeText(pattern)
        }
        self[Self.failedPullsTag] = writer.bytes
    }

    /// Moves the content of the section to the report's failed pulls. A malformed section is ignored.
    package mutating func takeCauses(for failedPulls: inout [FailedPull]?) {
        guard let bytes = self[Self.failedPullsTag] else { return }
        self[Self.failedPullsTag] = nil
        guard let pulls = failedPulls, let completed = try? Self.adding(bytes, to: pulls) else { return }
        failedPulls = completed
    }

    private static func adding(_ bytes: [UInt8], to pulls: [FailedPull]) throws(WireError) -> [FailedPull] {
        var reader = WireReader(bytes)
        var pulls = pulls
        for index in 0..<(try reader.readCount(limit: pulls.count)) {
            let code = try reader.readText(limit: wordLimit)
            pulls[index].code = code.isEmpty ? nil : code.printableASCII
            for _ in 0..<(try reader.readCount(limit: factLimit)) {
                let name = try reader.readText(limit: wordLimit)
                let value = try reader.readText(limit: byteLimit)
                if name == "pattern" { pulls[index].pattern = value.printableASCII }
            }
        }
        return pulls
    }
}
