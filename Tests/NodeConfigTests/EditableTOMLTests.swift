import NodeConfig
import Support
import Testing

@Suite struct EditableTOMLTests {
    @Test(arguments: [
        ("# a\n[tls]\nnames = ['old']\n# b\n", "# a\n[tls]\nnames = [\"new\"]\n# b\n"),
        ("[tls]\nnames = [\n'old', # c\n]\nx = 1\n", "[tls]\nnames = [\"new\"]\nx = 1\n"),
        ("[tls]\nnames = [ 'new' ] # kept\n", "[tls]\nnames = [ 'new' ] # kept\n"),
        ("tls.names = ['old']\n", "tls.names = [\"new\"]\n"),
        ("[ tls ] # d\r\nx = 1\r\n", "[ tls ] # d\r\nnames = [\"new\"]\nx = 1\r\n"),
        ("[[tls.other]]\nnames = 1", "[[tls.other]]\nnames = 1\n[tls]\nnames = [\"new\"]\n"),
    ])
    func changesOnlyTheKey(text: String, expected: String) throws {
        var document = try EditableTOML(text, file: "setup.toml")
        try document.set("names", to: .strings(["new"]), in: .init("tls"))
        #expect(document.text == expected)
    }

    @Test(arguments: ["tls = { names = ['old'] }\n", "tls.x = 1\n"])
    func refusesATableWithoutAHeader(text: String) throws {
        var document = try EditableTOML(text, file: "setup.toml")
        #expect(throws: CommandFailure.self) {
            try document.set("names", to: .strings(["new"]), in: .init("tls"))
        }
        #expect(document.text == text)
    }

    @Test func addressesTheItemsOfAnArray() throws {
        var document = try EditableTOML("[[a.b]]\nn = 1\n[[a.b]]\nm = 1\n", file: "setup.toml")
        let tables = document.tables("a.b")
        try document.set("n", to: nil, in: tables[0])
        try document.set("n", to: .integer(2), in: tables[1])
        #expect(document.text == "[[a.b]]\n[[a.b]]\nn = 2\nm = 1\n")
    }
}
