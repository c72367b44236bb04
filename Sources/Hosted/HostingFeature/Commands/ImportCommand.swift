import ArgumentParser
import Bundles
import Glibc
import HostingConfig  // keep
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import images and modules from a file or directory.",
        discussion: """
            PATH is a bundle created by `edgenode export`, an OCI image layout (directory or tar archive), \
            a `docker save` archive, or a module tree (directory or tar archive). A module tree is a module \
            cache ($GOMODCACHE or its cache/download) or the files of a module proxy.

            Image digests, module checksums and bundle signatures are verified without network access. \
            Content that is already in the store is skipped, so you can rerun an interrupted import. Works \
            with or without a running node; a running node must be able to read PATH, unless \
            you use sudo. Exits with 1 if any content was refused.

            An import into a hosted registry or of a hosted module is a push: it is replicated, overrides an \
            earlier deletion and cannot move an immutable tag.

            A bundle records the visibility of its content. Content from other sources is private unless \
            you pass --public, except for modules that are verified against a checksum database.

            EXAMPLES
              edgenode import /media/usb/site.bundle
              edgenode import --public --as registry.example.com/team/app /srv/app-layout
              edgenode import --public ~/go/pkg/mod/cache/download
            """)

    @Argument(help: ArgumentHelp("The file or directory to import.", valueName: "path"), completion: .file())
    var path: String
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp("The image's name, with or without a tag.", valueName: "image"))
    var name: String?
    @Flag(
        name: .customLong("public"),
        help: "Make the content public. By default, only clients with access to private content can fetch it."
    )
    var isPublic = false
    @Option(
        help: ArgumentHelp("Also trust bundles signed with this node key. May be repeated.", valueName: "key")
    )
    var trust: [String] = []
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let configuration = try options.load().configuration
        // The running node may have read its configuration before a key was added.
        let trusted = trust + configuration.import.trustedKeys.map(\.description)
        let source = try Self.resolved(path)
        let line = ProgressLine()
        let summary = try await StoreAccess.withHostedStore(configuration) { store in
            func importing(_ path: String) async throws -> ImportSummary {
                let request = ImportRequest(path: path, name: name, isPublic: isPublic, trusted: trusted)
                return try await store.importing(request) { progress in
                    let share = progress.total.map { "\(progress.done) of \($0)" } ?? "\(progress.done)"
                    line.show("importing: \(share) objects, \(ByteSize.rounded(progress.bytes)) read")
                }
            }
            guard store is NodeClient, geteuid() == 0 else { return try await importing(source) }
            do {
                let summary = try await importing(source)
                let denied = ErrorMessage.system(EACCES)
                guard summary.refused.contains(where: { $0.contains(denied) }) else { return summary }
            } catch let failure as CommandFailure
                where failure.message.contains(OpenFile.serviceNotice)
            {
                // Root may be able to read it.
            }
            return try await ImportCopy.with(
                source, in: DataDirectory(configuration.node.dataDirectory), importing)
        }
        line.end()
        for note in summary.notes { Terminal.printError("note: \(note)") }
        for name in summary.pinned { Terminal.printError("checksum pinned on first use: \(name)") }
        for reason in summary.refused { Terminal.printError("refused: \(reason)") }
        Terminal.show(Self.result(of: summary))
        guard summary.refusedCount == 0 else {
            throw CommandFailure(
                .incomplete,
                "\(pluralize(summary.refusedCount, "object")) refused or missing; the rest was imported")
        }
    }

    /// Returns the absolute path, so that the process that has the store open can find it.
    private static func resolved(_ path: String) throws(CommandFailure) -> String {
        var status = stat()
        let isThere = stat(path, &status) == 0
        guard path != "-", !isThere || [S_IFREG, S_IFDIR].contains(status.st_mode & S_IFMT) else {
            throw CommandFailure(
                .noInput,
                "\(path) is not a regular file or directory; an import needs random access, so save the data to a file first"
            )
        }
        guard isThere, let resolved = realpath(path, nil) else {
            throw CommandFailure(.noInput, "\(path): \(String(cString: strerror(errno)))")
        }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    static func result(of summary: ImportSummary) -> String {
        var text =
            "imported \(summary.source): \(pluralize(summary.stored, "object")) added, "
            + "\(ByteSize.rounded(summary.storedBytes)); \(summary.cached) already present"
        if summary.pinnedCount > 0 {
            text +=
                "; \(pluralize(summary.pinnedCount, "checksum")) trusted on first use (later copies must match)"
        }
        if summary.unverified > 0 {
            text += "; \(pluralize(summary.unverified, "file")) awaiting verification by a checksum database"
        }
        return text
    }
}
