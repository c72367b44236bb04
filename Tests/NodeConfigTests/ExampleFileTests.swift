import FleetConfig
import Foundation
import NodeConfig
import Testing

@Suite("cluster.example.toml")
struct ExampleFileTests {
    static let text: String = {
        var folder = URL(fileURLWithPath: #filePath)
        while folder.path != "/" {
            folder.deleteLastPathComponent()
            let file = folder.appendingPathComponent("cluster.example.toml")
            if let text = try? String(contentsOf: file, encoding: .utf8) { return text }
        }
        return ""
    }()

    /// The example with its settings that have no default: lines that begin with `#key` or `#[`.
    static let complete =
        text
        .split(separator: "\n", omittingEmptySubsequences: false)
        .map { line -> Substring in
            guard line.first == "#", let next = line.dropFirst().first, next != " " else { return line }
            return line.dropFirst()
        }
        .joined(separator: "\n")

    static let environment = ["HOME": "/home/me"]

    @Test func findsTheExampleFile() { #expect(Self.text.contains("[node]")) }

    @Test func exampleValuesEqualDefaults() throws {
        let example = try NodeConfiguration.parse(Self.text, environment: Self.environment, sections: .ofSite)
        let nothing = try NodeConfiguration.parse("", environment: Self.environment, sections: .ofSite)
        #expect(example.configuration == nothing.configuration)
    }

    /// Checks the lines of the form `#key = example  # default: value`.
    @Test func statedDefaultsEqualOmittedKeys() {
        let lines = Self.complete.components(separatedBy: "\n")
        func parse(replacing index: Int, with line: String) -> NodeConfiguration? {
            var changed = lines
            changed[index] = line
            let text = changed.joined(separator: "\n")
            return try? NodeConfiguration.parse(text, environment: Self.environment, sections: .ofSite)
                .configuration
        }
        var compared = 0
        for (index, line) in lines.enumerated() {
            let parts = line.components(separatedBy: "  # default: ")
            guard parts.count == 2, !["unset", "see description"].contains(parts[1]) else { continue }
            let omitted = parse(replacing: index, with: "")
            let stated = parse(replacing: index, with: "\(line.prefix { $0 != " " }) = \(parts[1])")
            #expect(stated == omitted, "\(line)")
            // Other keys of the example rule out the defaults of a few keys.
            if omitted != nil { compared += 1 }
        }
        #expect(compared > 25)
    }

    @Test func listsExactlyTheSupportedKeys() throws {
        // Parsing proves that nothing else is mentioned: unknown keys are errors.
        let keys = try NodeConfiguration.parse(
            Self.complete, environment: Self.environment, sections: .ofSite
        ).keys
        #expect(keys.count > 40)
        #expect(keys.contains("go.upstream.password_file"))
    }

    @Test func listsEachKeyInItsSection() throws {
        var section = ""
        var mentioned: Set<String> = []
        for line in Self.complete.split(separator: "\n") {
            if line.hasPrefix("[") { section = String(line.filter { $0 != "[" && $0 != "]" }) }
            guard let equals = line.range(of: " = "), line.first?.isLetter == true else { continue }
            mentioned.insert("\(section).\(line[..<equals.lowerBound])")
        }
        let keys = try NodeConfiguration.parse(
            Self.complete, environment: Self.environment, sections: .ofSite
        ).keys
        #expect(Set(keys).subtracting(mentioned).isEmpty)
        #expect(mentioned.subtracting(keys).isEmpty)
    }

    @Test func documentsEachKeyWithComment() {
        let lines = Self.text.split(separator: "\n", omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() where line.hasPrefix("[") && !line.hasPrefix("[[") {
            #expect(lines[index + 1].hasPrefix("# "), "\(line) opens without a comment")
        }
    }
}
