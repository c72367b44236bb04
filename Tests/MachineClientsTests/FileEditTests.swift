import Testing

@testable import MachineClients

struct FileEditTests {
    private static let mirror = FileEdit.jsonItem(path: ["registry-mirrors"], item: "http://m")
    private static let proxy = FileEdit.jsonValue(path: ["proxies", "https-proxy"], value: "http://p")

    private func applying(_ edit: FileEdit, to text: String) -> String? {
        edit.applied(to: Array(text.utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    private func reverting(_ edit: FileEdit, in text: String, original: String = "") -> String? {
        edit.reverted(in: Array(text.utf8), original: Array(original.utf8)).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    @Test(arguments: [
        ("{}", "{\n  \"registry-mirrors\": [\"http://m\"]\n}"),
        (#"{"debug":true}"#, #"{"registry-mirrors": ["http://m"],"debug":true}"#),
        ("{\r\n\t\"a\": 1.50\r\n}", "{\r\n\t\"registry-mirrors\": [\"http://m\"],\r\n\t\"a\": 1.50\r\n}"),
        (#"{"registry-mirrors": []}"#, #"{"registry-mirrors": ["http://m"]}"#),
        (
            #"{"registry-mirrors": [ "https://own" ]}"#,
            #"{"registry-mirrors": [ "http://m", "https://own" ]}"#
        ),
        (
            #"{"registry-mirrors": ["a"], "registry-mirrors": ["b"]}"#,
            #"{"registry-mirrors": ["a"], "registry-mirrors": ["http://m","b"]}"#
        ),
        (
            #"{"x": {"registry-mirrors": ["]\""]}}"#,
            #"{"registry-mirrors": ["http://m"],"x": {"registry-mirrors": ["]\""]}}"#
        ),
    ])
    func addsAndRemovesMirrorInPlace(original: String, expected: String) {
        #expect(applying(Self.mirror, to: original) == expected)
        #expect(reverting(Self.mirror, in: expected, original: original) == original)
    }

    @Test(arguments: ["[]", "{", #"{"a": 1,}"#, "{} {}", "// comment\n{}", #"{'a': 1}"#])
    func refusesOtherTextThanOneObject(text: String) {
        #expect(applying(Self.mirror, to: text) == nil)
        #expect(reverting(Self.mirror, in: text) == nil)
    }

    @Test(arguments: [
        (#"{"a": 1}"#, #"{"a": 1, "proxies": {"https-proxy": "http://p"}}"#, #"{"a": 1}"#),
        ("{}", #"{"proxies": {"https-proxy": "http://p", "b": ""}}"#, #"{"proxies": {"b": ""}}"#),
        ("{}", #"{"proxies": {"https-proxy": "later"}}"#, #"{"proxies": {"https-proxy": "later"}}"#),
        (
            #"{"proxies": {"https-proxy": "own"}}"#, #"{"a": 1, "proxies": {"https-proxy": "http://p"}}"#,
            #"{"a": 1, "proxies": {"https-proxy": "own"}}"#
        ),
    ])
    func revertsOnlyItsOwnValue(original: String, edited: String, expected: String) {
        #expect(reverting(Self.proxy, in: edited, original: original) == expected)
    }

    @Test(arguments: [
        ("", "A=1\nGOPROXY=m|p,direct\n", "A=1\n"),
        ("GOPROXY=p,direct\n", "A=1\nGOPROXY=m|p,direct\n", "A=1\nGOPROXY=p,direct\n"),
        ("", "GOPROXY=m|own\n", "GOPROXY=own\n"),
        ("", "GOPROXY=own,m\n", "GOPROXY=own\n"),
        ("", "GOPROXY=m\n", ""),
        ("GOPROXY=p,direct\n", "GOPROXY=off\n", "GOPROXY=off\n"),
    ])
    func revertsOnlyItsOwnItems(original: String, edited: String, expected: String) {
        let edit = FileEdit.variable(name: "GOPROXY", value: "m|p,direct", added: ["m"])
        #expect(reverting(edit, in: edited, original: original) == expected)
    }

    @Test func blockGivesBackTheLineThatItReplaced() {
        let text = MarkedText.inserting(["new"], into: "a\r\n  old\r\nb\r\n", at: 1, replaces: true)
        #expect(reverting(.marked(text), in: text + "c\n") == "a\r\n  old\r\nb\r\nc\n")
        #expect(reverting(.marked(text), in: text.replacing("# END edgenode clients", with: "")) == nil)
    }
}
