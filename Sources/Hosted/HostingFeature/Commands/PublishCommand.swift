import ArgumentParser
import FoundationEssentials
import GoGit
import GoModule
import NodeCommands
import NodeRuntime
import Support

struct PublishCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "publish",
        abstract: "Publish a Go module from a directory.",
        discussion: """
            The module must match a [[go.hosted]] table of the node. Versions are immutable: you can \
            publish the same contents again, but different contents are refused.

            In a git checkout, the committed files are packed as the go command packs them: from the version's tag if \
            it exists, else from HEAD. Ignored and untracked files are left out, and uncommitted changes are refused. \
            Outside a checkout, all files in the directory are packed and listed.

            Without --url, the module is published to the node on this machine or, if there is none, to that of \
            `edgenode login`. Without such a login, credentials are read from ~/.netrc, which the go command also uses.

            EXAMPLES
              edgenode publish . corp.example/lib@v1.2.0
              edgenode publish --include gen . corp.example/lib@v1.2.0
              edgenode publish --url https://edge.example:4890 --no-git build/api corp.example/api/v2@v2.0.1
            """)

    @Argument(
        help: ArgumentHelp("The directory that contains the module's go.mod.", valueName: "directory"),
        completion: .directory)
    var folder: String
    @Argument(help: ArgumentHelp("The module's path and version.", valueName: "module@version"))
    var module: String
    @Option(help: "The node to publish to.")
    var url: String?
    @Option(
        help: ArgumentHelp(
            "Also pack this uncommitted file or directory, such as generated code. Relative to the module's directory.",
            valueName: "path"))
    var include: [String] = []
    @Flag(help: "Pack the directory as it is, including the files that git ignores.")
    var noGit = false
    @Flag(help: "List the files that would be packed, and publish nothing.")
    var dryRun = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let identity = try Self.identity(module)
        let folder = ModuleDirectory(folder, as: identity, usesGit: !noGit, including: include)
        let work = FileManager.default.temporaryDirectory.path
        let packed: ModuleDirectory.Package
        do {
            packed = try await folder.pack(in: work)
        } catch let failure as ModuleDirectory.Failure {
            if case .unreadable = failure { throw CommandFailure(.noInput, "\(failure)") }
            throw CommandFailure(.badData, "cannot publish \(identity): \(failure)")
        }
        report(packed)
        if dryRun { return }
        let zip = packed.zip
        let path = "/" + GoRequest.zip(identity.path, identity.version).requestPath
        let url = try url ?? options.loginURL()
        guard let node = try url.map(NodeClient.init(url:)) ?? options.load().configuration.nodeIfRunning()
        else {
            throw CommandFailure(
                .unavailable,
                "no node is running on this machine; specify one with --url, or run edgenode login")
        }
        let answer = try await node.put(path, zip)
        let text =
            answer.text.split(separator: "\n").first.map(String.init)
            ?? "the node responded with status \(answer.status)"
        switch answer.status {
        case 200, 201: Terminal.show(text)
        case 400, 409, 413: throw CommandFailure(.badData, text)
        case 401, 403: throw CommandFailure(.noPermission, text)
        case 405:
            throw CommandFailure(
                .unavailable, "the node does not host modules: it has no [[go.hosted]] table")
        default: throw CommandFailure(.unavailable, text)
        }
    }

    /// Names the source of the files, and every file that no commit accounts for.
    private func report(_ packed: ModuleDirectory.Package) {
        let count = pluralize(packed.files.count, "file")
        if let revision = packed.revision {
            let isMixed = !packed.localFiles.isEmpty
            Terminal.printError(
                "Packed \(count) from \(revision)" + (isMixed ? " and from the working tree:" : "."))
        } else {
            Terminal.printError("Packed \(count) from \(folder), without git:")
        }
        if dryRun {
            for name in packed.files { Terminal.show(name) }
        } else {
            for name in packed.localFiles { Terminal.printError("  " + name) }
        }
        guard !packed.untrackedFiles.isEmpty else { return }
        Terminal.printError("warning: untracked files were not packed; commit them, or use --include PATH:")
        for name in packed.untrackedFiles { Terminal.printError("  \(QuotedText(name))") }
    }

    private static func identity(_ text: String) throws(CommandFailure) -> ModuleIdentity {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2 else {
            throw CommandFailure(.usage, "\"\(text)\" has no version: expected module@v1.2.3")
        }
        do {
            return ModuleIdentity(path: try ModulePath(parts[0]), version: try ModuleVersion(parts[1]))
        } catch {
            throw CommandFailure(.usage, "\(error)")
        }
    }
}
