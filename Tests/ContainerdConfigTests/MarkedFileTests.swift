import NodeConfig
import Testing

@testable import ContainerdConfig

struct MarkedFileTests {
    private func text(_ file: MarkedFile?) -> String? {
        file.map { String(decoding: $0.bytes, as: UTF8.self) }
    }

    @Test(arguments: [
        "list = [\"own\"]", "  list = [ \"own\" ] # ours\r\n", "list = [\n  \"own\",\n]\n",
        "list = [ # ours\n\"own\"]\n",
    ])
    func keepsLaterChangesOfAnExtendedArray(present: String) throws {
        var file = MarkedFile(present.utf8, markers: .clients)
        file.prepend("\"node\",", toArrayAt: 0)
        #expect(try TOMLNode(bytes: file.bytes).members["list"]?.stringValues == ["node", "own"])
        #expect(text(file.removingBlocks()?.original) == present)

        let changed = MarkedFile(
            try #require(text(file)).replacing("own", with: "new").utf8, markers: .clients)
        #expect(text(changed.removingBlocks()?.original) == present.replacing("own", with: "new"))
    }

    @Test func eachWriterRemovesOnlyItsOwnBlocks() throws {
        var chart = MarkedFile("a = 1\n".utf8, markers: .chart)
        chart.insert(["b = 2"])
        var clients = MarkedFile(chart.bytes, markers: .clients)
        clients.insert(["a = 3"], at: 0, replaces: true)
        #expect(clients.removingBlocks()?.original.bytes == chart.bytes)
        #expect(MarkedFile(clients.bytes, markers: .chart).removingBlocks()?.removed == ["b = 2"])
    }
}
