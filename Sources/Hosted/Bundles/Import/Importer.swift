import ChunkStore
import DeltaTransfer
import Glibc
import GoProxyCore
import Gossip
import Logging
import PullThrough
import Replication
import Routing
import StatusReport
import Support

/// Imports content from a file or directory into the store, without using the network (docs/hosting/backup.md).
package struct Importer: Sendable {
    package let store: ChunkStore
    package let modules: ModuleImporter
    package let sums: SumDBs
    /// The node's registries, whose aliases and rewrite rules apply.
    package let registries: RegistryDirectory
    /// The keys whose bundles are trusted, including the node's own key.
    let trusted: [NodeID]
    let deltas: DeltaService
    package let clock: StoreClock
    package let audit: any AuditLog

    package init(
        store: ChunkStore, modules: ModuleImporter, sums: SumDBs, registries: RegistryDirectory,
        trusted: [NodeID], deltas: DeltaService, clock: StoreClock = .system, audit: any AuditLog
    ) {
        self.store = store
        self.modules = modules
        self.sums = sums
        self.registries = registries
        self.trusted = trusted
        self.deltas = deltas
        self.clock = clock
        self.audit = audit
    }

    /// Imports the file or directory at the request's path.
    ///
    /// Imported content stays if a later step fails, and repeating the import resumes from there.
    /// - Parameter content: receives the images and modules that belong to hosted tables, as pushes.
    /// - Throws: `CommandFailure` if the source is unusable or the disk is full.
    package func run(
        _ request: ImportRequest, pushingTo content: ReplicatedContent? = nil,
        _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary {
        let tally = ImportCounters(progress)
        let hosted = content.map { HostedImport($0) }
        do {
            switch try await FileBytes.onThread({ try Source(request.path) }) {
            case .bundle(let file):
                let trust = try trusted + Self.keys(request.trusted)
                let bundle = try await FileBytes.onThread { try BundleFile(file, trusting: trust) }
                try await BundleImport(bundle: bundle, importer: self, tally: tally, hosted: hosted).run()
            case .tree(let tree): try await importTree(tree, request, tally, hosted)
            }
            try await hosted?.push(tally, audit: audit)
        } catch let error as SourceError {
            throw CommandFailure(.noInput, "\(error)")
        } catch let error as BundleError {
            throw CommandFailure(.badData, "\(request.path): \(error)")
        } catch StoreError.noSpace {
            let done = tally.summary
            throw CommandFailure(
                .cannotCreate,
                "the store is out of space (objects imported and kept: \(done.stored)); free space (edgenode "
                    + "gc, edgenode unpin, store.capacity) and run the same import again"
                    + (store.configuration.reserveNote.map { " (\($0))" } ?? ""))
        }
        return tally.summary
    }

    private func importTree(
        _ tree: any SourceTree, _ request: ImportRequest, _ tally: ImportCounters, _ hosted: HostedImport?
    ) async throws {
        let access: Visibility = request.isPublic ? .public : .private
        let images = ImageImporter(
            store: store, registries: registries, audit: audit, tally: tally, clock: clock, hosted: hosted)
        if try await FileBytes.onThread({ try tree.file("oci-layout") != nil }) {
            try await OCILayoutImport(
                tree: tree, name: request.name, access: access, images: images, now: clock.now, tally: tally
            ).run()
        } else if tree.paths.contains("manifest.json") {
            let version = try await FileBytes.onThread { try? tree.bytes("version", limit: 4096) }
            if let version, version.starts(with: Array("Directory Transport".utf8)) {
                throw CommandFailure(
                    .badData,
                    "\(request.path) is in skopeo's dir: format, which is not supported; convert it to an OCI image layout and "
                        + "import that: skopeo copy --all dir:\(request.path) oci:DIRECTORY")
            }
            try await DockerArchiveImport(
                tree: tree, name: request.name, access: access, images: images, now: clock.now, tally: tally
            ).run()
        } else if let files = ModuleTree(tree) {
            guard request.name == nil else {
                throw CommandFailure(.usage, "--as applies only to images, but the source contains modules")
            }
            try await ModuleTreeImport(
                tree: files, access: access, modules: modules, sums: sums, now: clock.now, tally: tally,
                hosted: hosted
            ).run()
        } else {
            throw CommandFailure(
                .badData,
                "cannot import \(request.path): expected a bundle, an OCI image layout "
                    + "(oci-layout), a docker save archive (manifest.json) or a module tree (.../@v/...)"
            )
        }
    }

    private static func keys(_ texts: [String]) throws(CommandFailure) -> [NodeID] {
        var keys: [NodeID] = []
        for text in texts {
            do { keys.append(try NodeID(parsing: text)) } catch {
                throw CommandFailure(.usage, "--trust: \(error)")
            }
        }
        return keys
    }

    /// An opened import source.
    private enum Source: Sendable {
        case bundle(OpenFile)
        case tree(any SourceTree)

        /// Opens the path and detects its format. Blocks.
        init(_ path: String) throws {
            var status = stat()
            guard stat(path, &status) == 0 else { throw SourceError(OpenFile.reason(errno, path)) }
            if status.st_mode & S_IFMT == S_IFDIR {
                self = .tree(try DirectoryTree(path))
                return
            }
            let file = try OpenFile.regular(path, shown: path)
            let head = try file.bytes(at: 0, count: Int(min(file.byteCount, 512)))
            if BundleHead.isBundle(head) {
                self = .bundle(file)
            } else if TarIndex.isTar(head) {
                self = .tree(try TarTree(file, shown: path))
            } else if let packer = Self.packer(head) {
                throw SourceError("\(path) is compressed: decompress it with \(packer) first")
            } else {
                throw SourceError("\(path) is not a bundle, a tar archive or a directory")
            }
        }

        /// Returns the program that decompresses a file with these leading bytes.
        private static func packer(_ head: [UInt8]) -> String? {
            let known: [(magic: [UInt8], program: String)] = [
                ([0x1f, 0x8b], "gunzip"), ([0x28, 0xb5, 0x2f, 0xfd], "unzstd"),
                ([0xfd, 0x37, 0x7a, 0x58], "unxz"),
                ([0x42, 0x5a, 0x68], "bunzip2"), ([0x50, 0x4b, 0x03, 0x04], "unzip"),
            ]
            return known.first { head.starts(with: $0.magic) }?.program
        }
    }
}
