import FleetProblems
import Problems
import Support

/// Encodes a list of problems as codes and facts, within a number of bytes (Sources/Fleet/wire-formats.md).
enum ReportedProblems {
    static let countLimit = 48
    private static let factLimit = 16
    private static let nameLimit = 63
    /// In bytes, the lengths of `reason` that are tried before any problem is left out.
    private static let reasonLimits = [800, 240, shortestReason]
    private static let shortestReason = 80
    /// In bytes, the room for the count and for the problem that says how many are left out.
    private static let reserve = 48
    /// In the order of their numbers.
    private static let severities: [Problem.Severity] = [.event, .warning, .error, .critical, .fatal]

    /// - Parameters:
    ///   - problems: the most important first.
    ///   - summarize: returns the problem that takes the place of those that are left out.
    static func encode(_ problems: [Problem], room: Int, summarize: ([Problem]) -> Problem) -> [UInt8] {
        for limit in reasonLimits where problems.count <= countLimit {
            let bytes = list(of: problems.map { entry($0, reasonLimit: limit) })
            if bytes.count <= room { return bytes }
        }
        let selected = select(from: problems, room: room - reserve)
        var entries = problems.indices.compactMap { selected[$0] }
        let omitted = problems.indices.filter { selected[$0] == nil }.map { problems[$0] }
        if !omitted.isEmpty { entries.append(entry(summarize(omitted), reasonLimit: 0)) }
        return list(of: entries)
    }

    /// Returns the entries that fit, by their index. Every code comes first, then the facts of one problem of each code,
    /// and then the other problems.
    private static func select(from problems: [Problem], room: Int) -> [Int: [UInt8]] {
        var selected: [Int: [UInt8]] = [:]
        var room = room
        func place(_ bytes: [UInt8], at index: Int) {
            let growth = bytes.count - (selected[index]?.count ?? 0)
            let hasSlot = selected[index] != nil || selected.count < countLimit - 1
            guard hasSlot, growth <= room else { return }
            selected[index] = bytes
            room -= growth
        }
        var codes: Set<String> = []
        let firsts = problems.indices.filter { codes.insert(problems[$0].code).inserted }
        for index in firsts { place(entry(withoutFacts(problems[index]), reasonLimit: 0), at: index) }
        for index in firsts + problems.indices {
            place(entry(problems[index], reasonLimit: shortestReason), at: index)
        }
        return selected
    }

    private static func withoutFacts(_ problem: Problem) -> Problem {
        Problem(
            code: problem.code, severity: problem.severity, subject: problem.subject.isEmpty ? "" : "...",
            facts: [:])
    }

    private static func list(of entries: [[UInt8]]) -> [UInt8] {
        var writer = WireWriter()
        writer.writeNumber(entries.count)
        writer.write(entries.joined())
        return writer.bytes
    }

    private static func entry(_ problem: Problem, reasonLimit: Int) -> [UInt8] {
        var writer = WireWriter()
        writer.writeText(problem.code)
        writer.writeNumber(severities.firstIndex(of: problem.severity) ?? 0)
        writer.writeOptional(problem.since)
        writer.writeText(problem.subject)
        let facts = problem.facts.sorted { $0.key < $1.key }.prefix(factLimit)
        writer.writeNumber(facts.count)
        for (name, value) in facts {
            writer.writeText(name)
            writer.writeText(name == "reason" ? value.shortened(toBytes: reasonLimit) : value)
        }
        return writer.bytes
    }

    /// Reads a severity of a later release as an error, and ignores bytes after the last entry.
    static func decode(_ bytes: [UInt8]) throws(WireError) -> [Problem] {
        var reader = WireReader(bytes)
        var problems: [Problem] = []
        for _ in 0..<(try reader.readCount(limit: countLimit)) {
            let code = try readName(from: &reader)
            let number = try reader.readCount(limit: 255)
            let severity = number < severities.count ? severities[number] : .error
            let since = try reader.readOptional()
            let subject = try readValue(from: &reader)
            var facts: [String: String] = [:]
            for _ in 0..<(try reader.readCount(limit: factLimit)) {
                let name = try readName(from: &reader)
                facts[name] = try readValue(from: &reader)
            }
            problems.append(
                Problem(reported: code, severity: severity, subject: subject, facts: facts, since: since))
        }
        return problems
    }

    private static func readName(from reader: inout WireReader) throws(WireError) -> String {
        let name = try reader.readText(limit: nameLimit)
        let isValid = name.utf8.allSatisfy { ASCII.isAlphanumeric($0) || $0 == UInt8(ascii: "_") }
        guard isValid, !name.isEmpty else { throw .malformed("a problem has an invalid code or fact") }
        return name
    }

    private static func readValue(from reader: inout WireReader) throws(WireError) -> String {
        TerminalText.line(String(decoding: try reader.readBlock(limit: reader.remaining), as: UTF8.self))
    }
}
