import Support
import Testing

@testable import Workloads

@Suite struct TagSelectorTests {
    private static let tags = [
        "latest", "0.3.1", "0.4.0", "4.2", "4.2.1", "4.2-rc1", "v4.9", "4.10", "4.10-slim", "5.0",
        "sha256-\(String(repeating: "a", count: 64)).sig",
    ]

    @Test(arguments: [
        ("4.*", "4.2-rc1 4.2 4.2.1 4.10-slim 4.10"), (">=4.2,<5", "4.2 4.2.1 v4.9 4.10"),
        ("^4.2,newest=2", "v4.9 4.10"),
        ("~4.2", "4.2 4.2.1"), (">4.2", "v4.9 4.10 5.0"), ("<=4.2,>=1", "4.2 4.2.1"), ("^0.3", "0.3.1"),
        ("=5", "5.0"),
        ("*-slim", "4.10-slim"), ("s*", ""),
    ])
    func selects(_ selector: String, _ expected: String) throws {
        let selected = try #require(try TagSelector("localhost:5000/till:\(selector)")).select(
            from: Self.tags)
        #expect(selected.map(\.text).joined(separator: " ") == expected)
    }

    @Test(arguments: ["till", "till:4.2", "localhost:5000/till", "till@sha256:abc"])
    func plainNamesAreNoSelectors(_ name: String) throws { #expect(try TagSelector(name) == nil) }

    @Test(arguments: [">x", "4.*,", "newest=0", "=>4", ">=99999999999999999999", "4.* x"])
    func mistakesAreRefused(_ selector: String) {
        #expect(throws: CommandFailure.self) { try TagSelector("till:\(selector)") }
    }
}
