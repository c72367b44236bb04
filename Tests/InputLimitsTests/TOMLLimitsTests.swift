import NodeConfig
import Support
import Testing

struct TOMLLimitsTests {
    private func refusal(_ text: String) -> String? {
        do { _ = try TOMLNode.parse(text) } catch { return "\(error)" }
        return nil
    }

    private func many(_ text: String, _ count: Int) -> String { String(repeating: text, count: count) }

    @Test(arguments: [33, 200_000])
    func everyKindOfNestingIsBounded(count: Int) {
        let documents = [
            many("a.", count) + "a = 1", many("'a' . ", count) + "a = 1", "[" + many("a.", count) + "a]",
            "[[" + many("\"\".", count) + "a]]", "a = " + many("[", count), "a = " + many("{a = ", count),
            "a = {b = 1, " + many("a.", count) + "a = 1}", "a = " + many("[1, {a.a = ", count / 3 + 1),
        ]
        for document in documents {
            #expect(
                refusal("# one\n" + document)
                    == "line 2: keys, tables and lists are nested more than 32 levels deep",
                "\(document.prefix(40))")
        }
    }

    @Test(arguments: [
        #"s = "\"""#, #"s = '\'"#, #"s = "\\""#, #"s = """a"""""#, "s = '''a'''''", "s = ''", "s = \"#.'\"",
        "# \"'''", "s = \"\"\"\n'\\\"\"\"\n\"\"\"",
    ])
    func noStringOrCommentHidesAKey(first: String) {
        #expect(refusal(first + "\nb = 1") == nil)
        #expect(refusal(first + "\n" + many("a.", 40) + "a = 1")?.contains("32 levels") == true)
    }

    @Test func dotsAndBracketsThatDoNotNestAreAccepted() {
        let noise = many(".[{", 40)
        let documents = [
            many("a.", 32) + "a = 1", "a = " + many("[", 32) + many("]", 32),
            "a = [" + many("1.5, ", 100) + "]", "a = [" + many("{b.c = [1.5]},\n", 100) + "]",
            "# \(noise)\n\"\(noise)\" = '\(noise)'\nb = \"\"\"\n\(noise)\"\"\"",
            many("[[a.b]]\nc.d = 1.5\n", 100),
        ]
        for document in documents { #expect(refusal(document) == nil, "\(document.prefix(40))") }
    }

    @Test func entriesAreCountedIfAskedFor() throws {
        try TOMLLimits(entries: 10).check(many("a = 1\n", 10))
        let error = #expect(throws: LimitExceeded.self) {
            try TOMLLimits(entries: 10).check(many("a = 1\n", 11))
        }
        #expect(error?.line == 11)
    }
}
