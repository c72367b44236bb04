import Support
import Testing

@Suite struct TextFormattingTests {
    @Test(arguments: [("", ""), (" \r\n", ""), ("\ta b\r\n", "a b"), ("é", "é")])
    func trimsOnlyTheEnds(text: String, expected: String) {
        #expect(text.trimmed(of: \.isWhitespace) == expected)
    }

    @Test func padsWithoutTruncating() {
        #expect("e\u{301}".padded(to: 3) == "e\u{301}  ")
        #expect("long".padded(to: 2) == "long")
        #expect(255.zeroPadded(to: 4, radix: 16) == "00ff")
        #expect(12345.zeroPadded(to: 3) == "12345")
    }

    @Test(arguments: [(0.0, "0.0"), (0.25, "0.2"), (9.96, "10.0"), (-1.26, "-1.3")])
    func roundsDecimalsLikePrintf(value: Double, expected: String) {
        #expect(value.formatted(decimals: 1) == expected)
    }

    @Test func usesSingularOnlyForOne() {
        #expect([0, 1, 2].map { pluralize($0, "file") } == ["0 files", "1 file", "2 files"])
        #expect(pluralize(2, "copy", "copies") == "2 copies")
    }
}
