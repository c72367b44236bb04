import Testing

@testable import StatusUI

@Suite("Tables")
struct TableTests {
    private static let text = Table.Form(.text, size: { "\($0)" }, duration: { "\($0)" }, time: { "\($0)" })

    private static func table(_ sizes: [(name: String, bytes: Int64)], in form: Table.Form) -> Table {
        typealias SizeColumn = Table.Column<(name: String, bytes: Int64)>
        let columns = [
            SizeColumn("name") { Table.Cell($0.name, link: Table.link("site", $0.name)) },
            SizeColumn("state", only: .page) { _ in Table.Cell("ok", tone: .good) },
            SizeColumn("size", text: "Bytes") { Table.Cell(bytes: $0.bytes, in: form) },
            SizeColumn("note", only: .text) { _ in Table.Cell("") },
        ]
        return Table(sizes, id: "sizes", in: form, columns)
    }

    @Test func textHasItsOwnColumnsAndEscapesControlCharacters() {
        let lines = Self.table([("a\n", 2048), ("b", 3)], in: Self.text).lines
        #expect(lines.count == 3)
        #expect(lines[0].split(separator: " ") == ["NAME", "Bytes", "NOTE"])
        #expect(!lines[1].contains("\n") && lines[1].hasSuffix("  2048"))
        #expect(lines[1].count == lines[2].count + 3)
    }

    @Test func batchesShareTheHeadingsAndNeverNarrow() {
        var renderer = TextTable()
        #expect(renderer.lines(of: Self.table([], in: Self.text)) == [])
        #expect(
            renderer.lines(of: Self.table([("longer", 1)], in: Self.text)) == [
                "NAME    Bytes  NOTE", "longer  1",
            ])
        #expect(renderer.lines(of: Self.table([("a", 2)], in: Self.text)) == ["a       2"])
    }

    @Test func aRowWithoutANameStaysAligned() {
        #expect(TextTable.lines([["to", "a"], ["", "b"]]) == ["to  a", "    b"])
    }

    @Test func aPageSortsByNumberAndEscapes() {
        let table = Self.table([("large", 2048), ("<small>", 3)], in: .page)
        let html = table.html(Table.Order(sort: "sizes.2"), pageSize: 1)
        #expect(html.contains("<a href=\"/?site=%3csmall%3e\">&lt;small&gt;</a>"))
        #expect(html.contains("<span class=\"tag good\">ok</span>") && html.contains("1 to 1 of 2"))
        #expect(!html.contains("large") && !html.contains("note"))
    }
}
