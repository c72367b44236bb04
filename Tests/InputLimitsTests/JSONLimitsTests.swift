import Support
import Testing

struct JSONLimitsTests {
    private let limits = JSONLimits(lists: ["files": 300], strings: ["settings": 9000])

    private func refusal(_ text: String) -> String? {
        do { try limits.check(Array(text.utf8)) } catch { return "\(error)" }
        return nil
    }

    private func list(_ count: Int, of item: String = "1") -> String {
        "[" + Array(repeating: item, count: count).joined(separator: ",") + "]"
    }

    private func string(_ count: Int, of text: String = "a") -> String {
        "\"" + String(repeating: text, count: count) + "\""
    }

    @Test func inputAtALimitIsAccepted() {
        let documents = [
            "{\"targets\": \(list(256)), \"files\" : \(list(300))}", list(127, of: list(256)),
            String(repeating: "[", count: 16), string(8192), "{\"settings\": \(string(9000, of: "\\n"))}",
            string(1000, of: "[,\\\"{"),
        ]
        for document in documents { #expect(refusal(document) == nil, "\(document.prefix(40))") }
    }

    @Test func aRefusalNamesTheLimit() {
        let cases = [
            ("{\"targets\": \(list(257))}", "targets has more than 256 entries"),
            (
                "{\"a\": \"\\\\\", \"files\": \(list(301, of: "{\"a\":[1]}"))}",
                "files has more than 300 entries"
            ),
            ("{\"fil\\u0065s\": \(list(257))}", "a list or object has more than 256 entries"),
            ("{\"files\": [\(list(257))]}", "a list or object has more than 256 entries"),
            (list(128, of: list(256)), "the JSON has more than 32768 values"),
            (String(repeating: "[", count: 17), "the JSON is nested more than 16 levels deep"),
            ("{\"name\": \(string(8193))}", "name is longer than 8192 bytes"),
            ("{\"settings\": \(string(9001))}", "settings is longer than 9000 bytes"),
            ("{\"settings\": 1, \(string(8193)): 1}", "a string is longer than 8192 bytes"),
            ("[\u{0}]\u{0}", "the JSON must be UTF-8 text"),
        ]
        for (document, reason) in cases { #expect(refusal(document) == reason) }
    }
}
