import ArgumentParser
import NodeRuntime

struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Show the version of this program.")

    func run() { Terminal.show("edgenode \(Version.text)") }
}
