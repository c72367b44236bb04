import Support

/// Finds the images of `FROM`, `COPY --from`, `RUN --mount=from=` and the `syntax` directive.
enum DockerfileImages {
    static func read(_ text: String, problems: inout [WorkloadFile.Problem]) -> [WorkloadFile.Image] {
        var (images, stages, arguments) = ([WorkloadFile.Image](), Set(["scratch"]), [String: String]())
        var hasStage = false
        let all = instructions(in: text, problems: &problems)
        for (line, words) in all {
            func add(_ word: Substring) {
                do throws(Variables.Failure) {
                    let name = try Variables(arguments).expand(word.filter { $0 != "\"" })
                    if name.isEmpty || name.hasPrefix("/") || [":", "@", "/"].contains(name.last) {
                        throw Variables.Failure(
                            name: String(
                                word.drop { $0 != "$" }.drop { "${".contains($0) }.prefix {
                                    !"}/:\"".contains($0)
                                }))
                    }
                    guard !stages.contains(name.lowercased()), Int(name) == nil else { return }
                    images.append(WorkloadFile.Image(name: name, line: line))
                } catch {
                    // As in `FROM base-$TARGETARCH`, which chooses among earlier stages.
                    let prefix = word.prefix { $0 != "$" }.lowercased()
                    if error.name.hasPrefix("TARGET") || error.name.hasPrefix("BUILD"),
                        stages.contains(where: { $0 != "scratch" && $0.hasPrefix(prefix) })
                    {
                        return
                    }
                    problems.append(
                        WorkloadFile.Problem(
                            line: line, reason: "\(word) needs \(error.name); give its ARG a default"))
                }
            }
            let (flags, operands) = (
                words.dropFirst().prefix { $0.hasPrefix("--") }, words.dropFirst().drop { $0.hasPrefix("--") }
            )
            switch words[0].lowercased() {
            case "#syntax": operands.forEach(add)
            case "arg" where !hasStage:
                for operand in operands {
                    guard let equals = operand.firstIndex(of: "=") else {
                        if !operand.hasPrefix("TARGET"), !operand.hasPrefix("BUILD") {
                            arguments[String(operand)] = ""
                        }
                        continue
                    }
                    let value = operand[equals...].dropFirst().filter { !"\"'".contains($0) }
                    arguments[String(operand[..<equals])] = try? Variables(arguments).expand(value)
                }
            case "from":
                operands.prefix(1).forEach(add)
                if operands.count == 3, let stage = operands.last { stages.insert(stage.lowercased()) }
                hasStage = true
            case "copy", "run":
                for option in flags.flatMap({
                    $0.dropFirst($0.hasPrefix("--mount=") ? 8 : 2).split(separator: ",")
                })
                where option.hasPrefix("from=") { add(option.dropFirst(5)) }
            default: break
            }
        }
        // COPY may name a stage that is defined later. `FROM nginx AS nginx` names an image.
        let bases = Set(all.filter { $0.words[0].lowercased() == "from" }.map(\.line))
        return images.filter { !stages.contains($0.name.lowercased()) || bases.contains($0.line) }
    }

    /// Returns the delimiters of the here-documents that an instruction opens.
    private static func delimiters(in instruction: String) -> [String] {
        var (found, rest, quote) = ([String](), instruction[...], Character?.none)
        var isAtWord = true
        while let character = rest.popFirst() {
            if character == quote {
                quote = nil
            } else if character == "\\", quote != "'" {
                rest = rest.dropFirst()
            } else if quote == nil, "\"'".contains(character) {
                quote = character
            } else if quote == nil, isAtWord, character == "<", rest.hasPrefix("<") {
                rest = rest.dropFirst(rest.hasPrefix("<-") ? 2 : 1)
                let word = rest.prefix { !$0.isWhitespace && !"<>|;&()".contains($0) }
                rest = rest[word.endIndex...]
                let name = word.filter { !"\"'\\".contains($0) }
                if name.first?.isLetter == true || name.hasPrefix("_") { found.append(name) }
            }
            isAtWord = character.isWhitespace
        }
        return found
    }

    /// Joins continued lines, and drops comments and here-documents.
    private static func instructions(in text: String, problems: inout [WorkloadFile.Problem]) -> [(
        line: Int, words: [Substring]
    )] {
        var (found, pending) = ([(line: Int, words: [Substring])](), (line: 0, text: ""))
        var (escape, terminators, isAtTop) = (Character("\\"), [String]()[...], true)
        for (index, raw) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            .enumerated()
        {
            let line = TextDecoding.trimmed(raw)
            if let terminator = terminators.first {
                if line == terminator { terminators.removeFirst() }
                continue
            }
            if line.hasPrefix("#") || line.isEmpty {
                let directive = line.dropFirst().filter { !$0.isWhitespace }.split(
                    separator: "=", maxSplits: 1)
                isAtTop = isAtTop && directive.count == 2
                if isAtTop, directive[0].lowercased() == "escape" { escape = directive[1].first ?? escape }
                if isAtTop, directive[0].lowercased() == "syntax" {
                    found.append((index + 1, ["#syntax", directive[1]]))
                }
                continue
            }
            if pending.text.isEmpty { pending.line = index + 1 }
            isAtTop = false
            pending.text += line.last == escape ? line.dropLast() + " " : line
            guard line.last != escape else { continue }
            let words = pending.text.split(whereSeparator: \.isWhitespace)
            found.append((pending.line, words))
            if ["run", "copy", "add", "onbuild"].contains(words[0].lowercased()) {
                terminators = delimiters(in: pending.text)[...]
            }
            pending.text = ""
        }
        if let terminator = terminators.first {
            problems.append(
                WorkloadFile.Problem(
                    line: pending.line, reason: "the here-document does not end with \(terminator)"))
        }
        return found
    }
}
