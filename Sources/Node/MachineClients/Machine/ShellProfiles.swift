import Support

/// The variables that login sessions get from environment files and shell profiles. The files are parsed, never run. Values
/// may contain passwords. The initializers block.
struct ShellProfiles {
    struct Assignment: Equatable {
        let name: String
        /// Nil if the file computes the value. Empty after `unset`.
        let value: String?
        let path: String
        /// Whether the assignment depends on a condition, such as `if` or `&&`.
        var isConditional = false
        /// Whether the assignment is in a function or an alias, or applies to one command only.
        var isLocal = false
    }

    private static let systemScripts = [
        "/etc/bash.bashrc", "/etc/bashrc", "/etc/zshenv", "/etc/zsh/zshenv", "/etc/zprofile",
        "/etc/zsh/zprofile", "/etc/zshrc", "/etc/zsh/zshrc", "/etc/zlogin", "/etc/zsh/zlogin",
    ]
    private static let userScripts = [
        ".profile", ".bash_login", ".bash_profile", ".bashrc", ".zshenv", ".zprofile", ".zshrc", ".zlogin",
    ]
    /// The most files that are read, which also ends a cycle of `source` commands.
    private static let fileLimit = 200
    private static let valueLimit = 16 << 10

    /// In the order in which a login reads them.
    private(set) var assignments: [Assignment] = []
    /// The first file in the home that exists but cannot be read.
    private(set) var unreadable: SettingsError?
    private var exported: Set<String> = []
    private var latest: [String: Assignment] = [:]
    private var fileCount = 0
    private let machine: Machine
    private let home: String?
    private let readsOnlyRootsFiles: Bool

    /// Reads the system's files, and then those in `home`. Only that user's process may pass a home.
    /// - Parameter readsOnlyRootsFiles: whether to skip the files that other users than root can change.
    init(on machine: Machine, home: String? = nil, readsOnlyRootsFiles: Bool = false) {
        self.readsOnlyRootsFiles = readsOnlyRootsFiles
        self.machine = machine
        self.home = home
        func files(_ directory: String, _ suffix: String) -> [String] {
            (try? machine.files(in: directory, suffix: suffix)) ?? []
        }
        let directories = ["/usr/lib", "/etc"] + (home.map { [$0 + "/.config"] } ?? [])
        // systemd has a link to the first file among the others.
        var seen: Set<String> = []
        let paths = ["/etc/environment"] + directories.flatMap { files($0 + "/environment.d", ".conf") }
        for path in paths where seen.insert(machine.root.locate(path)).inserted { addEnvironmentFile(path) }
        let own = home.map { home in Self.userScripts.map { "\(home)/\($0)" } } ?? []
        for path in ["/etc/profile"] + files("/etc/profile.d", ".sh") + Self.systemScripts + own {
            addScript(path)
        }
        for path in own where unreadable == nil {
            do throws(SettingsError) { _ = try machine.read(path) } catch { unreadable = error }
        }
    }

    /// The values that each file leaves exported. Any of them may apply, because a session reads only some of the files.
    var exports: [Assignment] {
        var seen: Set<[String]> = []
        let lasting = assignments.reversed().filter {
            !$0.isLocal && seen.insert([$0.path, $0.name]).inserted
        }
        return lasting.reversed().filter { exported.contains($0.name) && $0.value != "" }
    }

    /// The last assignment to an exported variable, or nil if programs get no value for it.
    subscript(name: String) -> Assignment? {
        exported.contains(name) && latest[name]?.value != "" ? latest[name] : nil
    }

    /// The exported variables whose values are certain.
    var variables: [String: String] {
        latest.compactMapValues { self[$0.name]?.isConditional == false ? $0.value : nil }
    }

    private mutating func read(_ path: String) -> [UInt8] {
        if readsOnlyRootsFiles, machine.isOpenToUsers(path) { return [] }
        guard fileCount < Self.fileLimit, let bytes = try? machine.read(path) else { return [] }
        fileCount += 1
        return bytes
    }

    private mutating func add(_ assignment: Assignment) {
        assignments.append(assignment)
        if !assignment.isLocal { latest[assignment.name] = assignment }
    }

    private func expand(_ word: ShellScript.Word) -> String? {
        let text = word.expanded { $0 == "HOME" ? home : latest[$0]?.value }
        return text.flatMap { $0.utf8.count <= Self.valueLimit ? $0 : nil }
    }

    /// Such a file has one assignment on each line, whose value may contain spaces.
    private mutating func addEnvironmentFile(_ path: String) {
        for line in MarkedText.lines(of: read(path)) {
            let words = ShellScript.commands(in: Array(line.utf8)).first?.words ?? []
            let own = words.drop { $0.literal == "export" }
            let parts = own.map(\.parts).joined(separator: [.text(Array(" ".utf8))])
            guard let (name, value) = ShellScript.Word(parts: Array(parts)).assignment else { continue }
            add(Assignment(name: name, value: expand(value), path: path))
            exported.insert(name)
        }
    }

    /// - Parameter isConditional: whether a condition decides if the script is read.
    private mutating func addScript(_ path: String, isConditional: Bool = false) {
        // The open conditions, each with the file whose existence is all that it tests.
        var conditions: [String?] = []
        var isInTest = false
        // The same for the commands before `&&`.
        var chainTest: String?
        var functionDepth = 0
        var exportsAll = false
        for command in ShellScript.commands(in: read(path)) {
            var words = command.words[...]
            if words.first?.literal == "function" { words = words.dropFirst(2) }
            keywords: while let keyword = words.first?.literal {
                switch keyword {
                case "if":
                    conditions.append(testedFile(in: words.dropFirst()))
                    isInTest = true
                case "case", "for", "while", "until": conditions.append(nil)
                case "fi", "esac", "done": _ = conditions.popLast()
                case "else", "elif": conditions = conditions.dropLast() + [nil]
                case "then": isInTest = false
                case "{": functionDepth += 1
                case "}": functionDepth = max(0, functionDepth - 1)
                case "do": break
                default: break keywords
                }
                words.removeFirst()
            }
            if isInTest, command.isChained { conditions = conditions.dropLast() + [nil] }
            let tests = conditions + (command.isChained ? [chainTest] : [])
            chainTest = command.isChained ? nil : testedFile(in: words)
            func assignment(_ name: String, _ value: String?, isLocal: Bool = false) -> Assignment {
                Assignment(
                    name: name, value: value, path: path,
                    isConditional: isConditional || !tests.isEmpty,
                    isLocal: isLocal || functionDepth > 0)
            }
            let arguments = words.dropFirst().compactMap(\.literal)
            let program = words.first?.literal ?? ""
            switch program {
            case "set" where arguments == ["-a"] || arguments == ["+a"]: exportsAll = arguments == ["-a"]
            case "unset": for name in arguments { add(assignment(name, "")) }
            case ".", "source":
                guard functionDepth == 0, let file = words.dropFirst().first.flatMap(expand) else { break }
                let inHome = home.flatMap { home in file.removing(prefix: "~/").map { "\(home)/\($0)" } }
                guard inHome != nil || file.hasPrefix("/") else { break }
                addScript(inHome ?? file, isConditional: isConditional || tests.contains { $0 != file })
            default:
                let isDeclaration = ["export", "declare", "typeset"].contains(program)
                let exports = program == "export" || isDeclaration && arguments.contains("-x")
                let isLocal = !isDeclaration && words.contains { $0.assignment == nil }
                for word in program == "alias" ? Self.words(ofAliases: words) : Array(words) {
                    if let (name, value) = word.assignment {
                        add(assignment(name, expand(value), isLocal: isLocal))
                    }
                    guard exports || exportsAll, functionDepth == 0 else { continue }
                    if let name = word.assignment?.name ?? word.literal { exported.insert(name) }
                }
            }
        }
    }

    /// Returns the file of a command such as `[ -f FILE ]`.
    private func testedFile(in words: ArraySlice<ShellScript.Word>) -> String? {
        let operands = words.dropFirst().filter { $0.literal != "]" && $0.literal != "]]" }
        guard ["[", "[[", "test"].contains(words.first?.literal), operands.count == 2,
            ["-e", "-f", "-r", "-s"].contains(operands[0].literal)
        else { return nil }
        return expand(operands[1])
    }

    private static func words(ofAliases words: ArraySlice<ShellScript.Word>) -> [ShellScript.Word] {
        words.compactMap { $0.assignment?.value.literal }
            .flatMap { ShellScript.commands(in: Array($0.utf8)) }.flatMap(\.words)
    }
}
