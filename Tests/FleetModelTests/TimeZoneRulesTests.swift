import Support
import Testing

@testable import FleetModel

@Suite struct TimeZoneRulesTests {
    private static let cases: [(zone: String, change: Int64, before: Int64, after: Int64)] = [
        ("Europe/Oslo", 1_711_846_800, 3600, 7200),
        ("Europe/Oslo", 1_729_990_800, 7200, 3600),
        ("Europe/Oslo", 2_216_250_000, 3600, 7200),
        ("Europe/Oslo", 2_234_998_800, 7200, 3600),
        ("Australia/Lord_Howe", 2_216_818_800, 39600, 37800),
        ("Australia/Lord_Howe", 2_233_150_200, 37800, 39600),
        ("America/Santiago", 2_217_466_800, -10800, -14400),
        ("America/Santiago", 2_230_171_200, -14400, -10800),
    ]

    /// The changes after 2037 come from a file's footer, not from its table.
    @Test func theOffsetChangesAtTheRightSecond() throws {
        for (zone, change, before, after) in Self.cases {
            let rules = try TimeZoneRules(parsing: TextFile("/usr/share/zoneinfo/\(zone)").bytes)
            #expect(rules.offset(at: change - 1) == before, "\(zone)")
            #expect(rules.offset(at: change) == after, "\(zone)")
        }
    }

    @Test func aTruncatedFileIsRefused() throws {
        let bytes = try TextFile("/usr/share/zoneinfo/Europe/Oslo").bytes
        #expect(throws: WireError.self) { try TimeZoneRules(parsing: Array(bytes.prefix(200))) }
    }
}
