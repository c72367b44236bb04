import Foundation
import Testing

/// The public interface of a release, as listed in its surface.txt: one command, option, route or metric per line.
struct Surface {
    let release: Release

    init(_ release: Release) { self.release = release }

    /// The columns of each line of one kind, without the kind.
    func released(_ kind: String) throws -> [[String]] {
        let lines = try release.table("surface.txt").filter { $0.first == kind }.map { Array($0.dropFirst()) }
        try #require(!lines.isEmpty, "no \(kind) in surface.txt")
        return lines
    }

    var advice: String {
        """
        Users and scripts rely on this since release \(release.name). Keep it working beside its replacement (keys: \
        an alias). Only if that is impossible, remove the line from Tests/Data/releases/\(release.name)/surface.txt \
        and describe the upgrade step in CHANGELOG.md.
        """
    }

    /// The released lines of one kind that are missing today.
    func missing(_ kind: String, in today: Set<String>) throws -> [String] {
        try released(kind).map { $0.joined(separator: " ") }.filter { !today.contains($0) }
    }

    /// Checks that no released line of one kind is missing today.
    func expect(_ kind: String, in today: Set<String>) throws {
        let lost = try missing(kind, in: today)
        #expect(lost.isEmpty, "\(advice)")
    }

    /// Commands and what they take, out of the program's own description.
    struct Help: Decodable {
        var command: Command

        struct Command: Decodable {
            var commandName: String
            var arguments: [Argument]?
            var subcommands: [Command]?

            func metadata(below above: String = "") -> (commands: Set<String>, options: Set<String>) {
                let name = ["", "edgenode"].contains(above) ? commandName : "\(above) \(commandName)"
                var (commands, options): (Set<String>, Set<String>) = ([name], [])
                var positional = 0
                for argument in arguments ?? [] {
                    if argument.kind == "positional" { positional += 1 }
                    for word in argument.words ?? ["\(positional)"] {
                        let standard = argument.defaultValue.map { " = \($0)" } ?? ""
                        options.insert("\(name) \(word) \(argument.kind)\(standard)")
                    }
                }
                for command in subcommands ?? [] {
                    let metadata = command.metadata(below: name)
                    commands.formUnion(metadata.commands)
                    options.formUnion(metadata.options)
                }
                return (commands, options)
            }
        }

        struct Argument: Decodable {
            var kind: String
            var names: [Name]?
            var defaultValue: String?

            var words: [String]? { names?.map { ($0.kind == "long" ? "--" : "-") + $0.name } }
        }

        struct Name: Decodable {
            var kind: String
            var name: String
        }
    }

    /// Names, types and labels of metrics, without the values of labels that name something of the site.
    static func metrics(_ text: String) -> Set<String> {
        let lines = text.split(separator: "\n").map { line -> String in
            if line.hasPrefix("# TYPE ") { return String(line.dropFirst("# TYPE ".count)) }
            let series = String(line.split(separator: "}").first ?? "") + "}"
            return series.replacing(#/(upstream|peer|registry|le|name|version)="[^"]*"/#) { "\($0.output.1)" }
        }
        return Set(lines)
    }
}
