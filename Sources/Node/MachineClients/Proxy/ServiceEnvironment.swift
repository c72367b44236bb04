import Support

/// The variables that systemd gives a service, in the syntax of `systemctl show` and of environment files (systemd.exec(5)).
enum ServiceEnvironment {
    /// Returns the variables of a unit of the running machine. Blocks.
    /// - Parameter ignored: an environment file to leave out.
    static func read(of unit: String, on machine: Machine, ignoring ignored: String) throws(SettingsError)
        -> [String: String]
    {
        func systemctl(_ words: [String]) throws(SettingsError) -> String {
            do { return try machine.run(["systemctl"] + words, within: .seconds(60)) } catch {
                throw SettingsError(unit, "cannot be inspected: \(error)")
            }
        }
        var variables = parse(file: try systemctl(["show-environment"]))
        variables.merge(parse(words: try systemctl(["show", "--value", "--property=Environment", unit]))) {
            $1
        }
        let files = try systemctl(["show", "--value", "--property=EnvironmentFiles", unit])
        for line in files.split(whereSeparator: \.isNewline) {
            let path = String(line[..<(line.firstRange(of: " (ignore_errors=")?.lowerBound ?? line.endIndex)])
            guard path != ignored, let text = try machine.text(path) else { continue }
            variables.merge(parse(file: text)) { $1 }
        }
        return variables
    }

    /// Parses assignments that are separated by spaces.
    static func parse(words text: String) -> [String: String] {
        variables(in: split(text[...]) { $0.isWhitespace })
    }

    /// Parses one assignment from each line that is not a comment.
    static func parse(file text: String) -> [String: String] {
        let lines = text.replacing("\\\n", with: "").split(whereSeparator: \.isNewline)
        let assignments = lines.map { $0.trimmed(of: \.isWhitespace) }.filter {
            !$0.hasPrefix("#") && !$0.hasPrefix(";")
        }
        // `systemctl show-environment` writes a value with special characters as $'...'.
        return variables(
            in: assignments.flatMap { split($0.replacing("=$'", with: "='")[...]) { _ in false } })
    }

    /// Returns the text of an environment file.
    static func file(with variables: [String: String]) -> String {
        variables.sorted { $0.key < $1.key }.map { name, value in
            let escaped = value.unicodeScalars.map {
                "\\\"$`".unicodeScalars.contains($0) ? "\\\($0)" : "\($0)"
            }
            return "\(name)=\"\(escaped.joined())\"\n"
        }.joined()
    }

    private static func variables(in assignments: [String]) -> [String: String] {
        var variables: [String: String] = [:]
        for assignment in assignments {
            guard let sign = assignment.firstIndex(of: "=") else { continue }
            let name = assignment[..<sign].trimmed(of: \.isWhitespace)
            variables[name] = assignment[sign...].dropFirst().trimmed(of: \.isWhitespace)
        }
        return variables
    }

    /// Splits the text at the separators outside quotes, and removes quotes and backslashes.
    private static func split(_ text: Substring, isSeparator: (Character) -> Bool) -> [String] {
        var words = [""]
        var quote: Character?
        var rest = text
        while let character = rest.popFirst() {
            if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                quote = character
            } else if quote == nil, isSeparator(character) {
                words.append("")
            } else {
                let isEscape = character == "\\" && quote != "'"
                words[words.count - 1].append(isEscape ? rest.popFirst() ?? character : character)
            }
        }
        return words
    }
}
