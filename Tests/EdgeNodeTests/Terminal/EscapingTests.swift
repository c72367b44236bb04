import Foundation
import HTTPFront
import NodeLogging
import StatusUI
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

/// Each escaper gets all of Unicode in one batch, and a real parser has to read the same text back.
@Suite("Escaped text", .serialized)
struct EscapingTests {
    /// Every scalar but NUL. Those that can join a neighbour into one `Character`, and all of Latin-1, also stand before and
    /// after each character that is syntax somewhere.
    private static let texts: [String] = {
        var texts = ["", "\r\n", "a\r\necho b", "\\", "\\n", "&amp;", "$(echo a)`echo b`", "END OF TEXT\n"]
        let syntax = "'\"<>&\\\n$`".unicodeScalars
        for start in stride(from: UInt32(0), to: 0x110000, by: 0x1000) {
            var text = String.UnicodeScalarView()
            for value in max(start, 1)..<start + 0x1000 {
                guard let scalar = Unicode.Scalar(value) else { continue }
                text.append(scalar)
                let category = scalar.properties.generalCategory
                guard category != .unassigned, category != .privateUse else { continue }
                guard value < 0x100 || "'\(scalar)'".count < 3 else { continue }
                for special in syntax { text.append(contentsOf: [special, scalar]) }
            }
            texts.append(String(text))
        }
        return texts
    }()

    /// Runs Python code that has `document`, and sets `read` to the texts that a parser finds in it.
    private func expectReadBack(_ document: String, by code: String) async throws {
        let folder = try TemporaryDirectory()
        let program = """
            import sys
            document, expected = (open(path, encoding="utf-8", newline="").read() for path in sys.argv[1:])
            \(code)
            sys.exit(0 if read == expected.split("\\0") else "the parser read other texts")
            """
        let result = try await TestProcess.run(
            "/usr/bin/env",
            [
                "python3", "-c", program, try folder.write(document, to: "document"),
                try folder.write(Self.texts.joined(separator: "\0"), to: "expected"),
            ], environment: ProcessInfo.processInfo.environment)
        #expect(result.status == 0, "\(result.errors.suffix(1000))")
    }

    private func shell(_ script: String) async throws -> String {
        let folder = try TemporaryDirectory()
        let result = try await TestProcess.run("/bin/sh", [try folder.write(script, to: "script")])
        #expect(result.status == 0 && result.errors.isEmpty, "\(result.errors.prefix(300))")
        return result.output
    }

    private func controls(in text: String) -> Set<Unicode.Scalar> {
        Set(
            text.unicodeScalars.lazy.filter {
                $0.value < 0x20 || 0x7f...0x9f ~= $0.value || 0x2028...0x202e ~= $0.value
            })
    }

    /// Those of the texts that have control characters.
    private static var withControls: [String] { Array(texts.prefix(11)) }

    @Test func quotedTextIsOneShellWord() async throws {
        let script = Self.texts.map { "printf '%s\\0' \(ShellText.argument($0))\n" }.joined()
        try await expectReadBack(try await shell(script), by: #"read = document.split("\0")[:-1]"#)
    }

    @Test func portablyQuotedTextIsOneShellWord() async throws {
        let texts = Self.withControls + ["a b", "it's", "'\u{301}", "\"\u{301}", "\u{600}$x"]
        let output = try await shell(texts.map { "printf '%s\\0' \(ShellText.everywhere($0))\n" }.joined())
        let isSame = Array(output.utf8) == texts.flatMap { Array($0.utf8) + [0] }
        #expect(isSame)
    }

    @Test func textStaysInsideShellComment() async throws {
        #expect(try await shell(Self.texts.map(ShellText.comment).joined() + "echo end\n") == "end\n")
    }

    @Test func shellPrintsNoControlCharacters() async throws {
        let texts = Self.withControls + ["\\033[2J", "%b", "\0"]
        let output = try await shell(texts.map { ShellText.print($0) + "\n" }.joined())
        #expect(controls(in: output) == ["\n", "\t"])
        #expect(output.hasSuffix("\\033[2J\n%b\n\\u0000\n"))
    }

    @Test func escapesHTMLTextAndAttributes() async throws {
        let document = Self.texts.map(Markup.escaped).map { "<p a=\"\($0)\" b='\($0)'>\($0)</p>" }.joined()
        try await expectReadBack(
            document,
            by: """
                import html.parser
                read, attributes = [], []
                class Page(html.parser.HTMLParser):
                    def handle_starttag(self, tag, found):
                        read.append("")
                        attributes.append(found)
                    def handle_data(self, data):
                        read[-1] += data
                Page().feed(document)
                assert attributes == [[("a", text), ("b", text)] for text in read]
                """)
    }

    @Test func escapesJSONTOMLAndYAMLStrings() async throws {
        try await expectReadBack(
            "[" + Self.texts.map(StringLiteral.quoted).joined(separator: ", ") + "]",
            by: """
                import json, tomllib, yaml
                read = json.loads(document)
                assert tomllib.loads("list = " + document)["list"] == read
                assert yaml.load(document, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) == read
                """)
    }

    @Test func aSingleSpecialCharacterInPlainTextIsEscaped() {
        let cases: [(String, String)] = [
            ("a ~", "a ~"), ("a\"", "a\\\""), ("a\\", "a\\\\"), ("a\u{1f}", "a\\u001f"),
            ("a\u{7f}", "a\\u007f"),
        ]
        for (text, expected) in cases { #expect(StringLiteral.escaped(text) == expected) }
    }

    @Test func escapesPrometheusLabelValues() async throws {
        try await expectReadBack(
            Self.texts.map { "m{a=\"\(MetricText.escaped($0))\"} 1" }.joined(separator: "\n"),
            by: #"""
                import re
                values = [re.fullmatch(r'm\{a="((?:[^"\\]|\\[\\"n])*)"\} 1', line)[1] for line in document.split("\n")]
                read = [re.sub(r"\\(.)", lambda match: match[1].replace("n", "\n"), value) for value in values]
                """#)
    }

    @Test func textStaysInOneLogField() async throws {
        let lines = Self.texts.flatMap {
            LogFormat(.journal).line(
                time: Date(), level: .info, label: "", message: "m", metadata: [("a", $0)])
        }
        try await expectReadBack(
            String(decoding: lines, as: UTF8.self),
            by: """
                import json
                values = [line.removeprefix("<6>m a=") for line in document.splitlines()]
                read = [json.loads(value) if value.startswith('"') else value for value in values]
                """)
    }

    @Test func escapesTerminalControlCharacters() {
        let text = Self.withControls.joined()
        #expect(controls(in: TerminalText.line(text)).isEmpty)
        #expect(controls(in: TerminalText.lines(text)) == ["\n", "\t"])
        #expect(TerminalText.line("größe\u{1b}[2J") == "größe\\u001b[2J")
    }

    @Test func escapesQuotedHeaderValues() async throws {
        let values = Self.texts.map { text in
            var headers = Headers()
            headers.add("Warning", HeaderText.quoted(text, limit: .max))
            return headers["Warning"] ?? ""
        }
        try await expectReadBack(
            values.joined(separator: "\n"),
            by: #"""
                import re
                read = [re.fullmatch(r'"([^"\\\r]*)"', value)[1] for value in document.split("\n")]
                expected = re.sub(r"[\x01-\x08\n-\x1f\x7f]", " ", expected).replace("\\", "").replace('"', "'")
                """#)
    }
}
