import FoundationEssentials
import Glibc
import Support

/// A command of kustomize or helm that prints the YAML that some files stand for.
struct RenderCommand {
    /// Why there is no output.
    struct Failure: Error {
        let reason: String

        static let onNode = Failure(reason: "a node runs no other programs")
    }

    static let kustomize = [["kubectl", "kustomize"], ["kustomize", "build"]]
    static let helm = [["helm", "template"]]

    private static let timeout = Duration.seconds(120)
    private static let outputLimit = 64 << 20

    /// The first words of the command, for each program that can run it. Messages show the first.
    let programs: [[String]]
    let arguments: [String]
    /// The file that calls for the command, or nil for standard input.
    let file: String?

    /// The command as it is typed in a shell.
    var text: String {
        (programs[0] + arguments).map { word in
            let isSimple = word.allSatisfy { $0.isLetter || $0.isNumber || "./_-=:@+,".contains($0) }
            return isSimple ? word : "'" + word.replacing("'", with: "'\\''") + "'"
        }
        .joined(separator: " ")
    }

    /// Returns a path that a program cannot mistake for an option, a URL or the name of a chart.
    static func argument(_ path: String) -> String {
        ["/", "./", "../"].contains(where: path.hasPrefix) ? path : "./" + path
    }

    /// Runs the first program that is installed, without a shell. Blocks.
    /// - Parameter options: further options, which messages do not show.
    func run(options: [String] = []) throws(Failure) -> String {
        guard !actsForAnotherUser else {
            throw Failure(reason: "root does not run \(programs[0][0]) under sudo or on another user's files")
        }
        for words in programs {
            let allArguments = Array(words.dropFirst()) + options + arguments
            let invocation = ChildProcess.Invocation(
                program: words[0], arguments: allArguments, time: Self.timeout, hasNoTerminal: true)
            let result: (output: [UInt8], ending: ChildProcess.Ending)
            do { result = try ChildProcess.run(invocation, limit: Self.outputLimit) } catch {
                if error == .missing { continue }
                throw Failure(reason: "\(words[0]) failed: \(error.reason)")
            }
            guard result.ending.status == 0 else {
                let errors = String(decoding: result.ending.errors, as: UTF8.self).split(separator: "\n")
                let cause = TextDecoding.visible(String(errors.suffix(3).joined(separator: " ").suffix(600)))
                throw Failure(reason: "\(words[0]) exited with status \(result.ending.status) (\(cause))")
            }
            return String(decoding: result.output, as: UTF8.self)
        }
        throw Failure(reason: "\(programs[0][0]) is not installed")
    }

    /// These tools read further files, fetch URLs and start plugins, all as the files and the user's configuration
    /// direct. The author of those files must not gain root's rights.
    private var actsForAnotherUser: Bool {
        guard geteuid() == 0 else { return false }
        let environment = ProcessInfo.processInfo.environment
        let callers = ["SUDO_UID", "PKEXEC_UID", "DOAS_USER"].compactMap { environment[$0] }
        var status = stat()
        let isForeignFile = file.map { stat($0, &status) != 0 || status.st_uid != 0 } ?? false
        return isForeignFile || getuid() != 0 || callers.contains { !["0", "root"].contains($0) }
    }
}
