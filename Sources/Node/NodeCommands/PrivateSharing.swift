import ArgumentParser
import Glibc
import Support

/// The choice of whether the nodes of a zone share private content, which is the cluster role `private`.
struct PrivateSharing: ParsableArguments {
    @Flag(
        inversion: .prefixedNo,
        help: "Whether the nodes share private images and modules. Without it, a terminal asks.")
    var sharePrivate: Bool?

    /// Returns the flag, or else the answer to `question`. Without a terminal, it returns `standard`.
    func choice(asking question: String, default standard: Bool, json: Bool) throws(CommandFailure) -> Bool {
        if let sharePrivate { return sharePrivate }
        guard !json, isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 else { return standard }
        while true {
            Terminal.prompt("\(question) \(standard ? "[Y/n]" : "[y/N]") ")
            guard let answer = readLine() else { throw CommandFailure(.noInput, "canceled") }
            switch TextDecoding.trimmed(answer).lowercased() {
            case "": return standard
            case "y", "yes": return true
            case "n", "no": return false
            default: continue
            }
        }
    }

    /// Returns the line that describes the outcome.
    /// - Parameter remedy: how to start sharing.
    static func summary(isShared: Bool, remedy: String) -> String {
        isShared
            ? "private content is shared; give every node the same private sources and access rules"
            : "private content is not shared; to share it, \(remedy)"
    }
}
