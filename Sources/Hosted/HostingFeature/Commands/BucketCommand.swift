import ArgumentParser
import BucketStore
import HostingConfig  // keep
import Logging
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import ObjectStorage
import Support

struct BucketCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bucket",
        abstract: "Manage which nodes and clusters may change the bucket.",
        discussion: """
            The first node or cluster that uses an empty prefix owns it. Other nodes only read it until they are \
            attached. These commands work with or without a running node.

            EXAMPLES
              edgenode bucket owners
              edgenode bucket attach
            """,
        subcommands: [Owners.self, Attach.self, Detach.self, AcceptLoss.self])

    private static func withBucket(
        _ options: ConfigurationOptions, _ body: (BucketStore, BucketIdentity) async throws -> Void
    ) async throws {
        let configuration = try options.load().configuration
        let folder = DataDirectory(configuration.node.dataDirectory)
        try folder.enter()
        let logger = Logger(label: "bucket") { _ in SwiftLogNoOpLogHandler() }
        guard let identity = try BucketIdentity.load(configuration, from: folder),
            let connection = try BucketConnection(
                configuration.bucket.location, configuration, logger: logger, version: Version.text)
        else {
            throw CommandFailure(.configuration, "bucket.url is not set; see docs/hosting/hosting.md#buckets")
        }
        defer { withExtendedLifetime(connection) {} }
        do { try await body(connection.store, identity) } catch let error as BucketError {
            throw CommandFailure(error.kind == .credentials ? .noPermission : .unavailable, error.description)
        }
    }

    /// Returns the owners, and throws unless this node is one of them.
    @discardableResult
    private static func requireOwner(_ identity: BucketIdentity, of bucket: Bucket) async throws -> Set<
        String
    > {
        let names = try await BucketOwners(bucket).list()
        guard identity.isAmong(names) else {
            throw CommandFailure(
                .noPermission,
                "this node does not own \(bucket.location); run the command on an owner, or first run `edgenode bucket attach`"
            )
        }
        return names
    }

    struct Owners: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the owners of the bucket.")

        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            try await BucketCommand.withBucket(options) { store, identity in
                let names = try await BucketOwners(store.bucket).list()
                for name in names.sorted() {
                    Terminal.show(TerminalText.line(name) + (identity.isAmong([name]) ? " (this node)" : ""))
                }
                if !identity.isAmong(names) {
                    Terminal.printError("note: this node (\(identity.name)) is not an owner")
                }
            }
        }
    }

    struct Attach: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make this node, or its cluster, an owner of the bucket.",
            discussion: """
                The node's hosted content is merged with the bucket's. Its pushes, deletions and retention rules \
                then apply to every node that uses the bucket. The other owners stay.
                """)

        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            try await BucketCommand.withBucket(options) { store, identity in
                try await store.open(adoptsBlobs: true)
                let (owners, listing) = (
                    BucketOwners(store.bucket), try await store.bucket.list(BucketStore.log)
                )
                if BucketOwners.names(in: listing).isEmpty {
                    if BucketLog.segments(in: listing).isEmpty {
                        try await store.noteExpiry()
                    } else {
                        try await store.bucket.put(BucketOwners.upgraded, [])
                    }
                }
                try await owners.add(identity.name)
                Terminal.show("attached \(identity.name) to \(store.bucket.location)")
            }
        }
    }

    struct Detach: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove an owner, which then only reads the bucket.")

        @Argument(help: "A name that `edgenode bucket owners` lists.") var owner: String
        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            try await BucketCommand.withBucket(options) { store, identity in
                let names = try await BucketCommand.requireOwner(identity, of: store.bucket)
                guard names.contains(owner) else {
                    throw CommandFailure(
                        .usage, "\(owner) is not an owner; use a name that `edgenode bucket owners` lists")
                }
                guard names.count > 1 else {
                    throw CommandFailure(
                        .usage,
                        "\(owner) is the last owner; first run `edgenode bucket attach` on its successor")
                }
                // Otherwise, upgrading another member of a detached cluster would attach that cluster again.
                try await store.bucket.delete(BucketOwners.upgraded)
                try await BucketOwners(store.bucket).remove(owner)
                Terminal.show("detached \(owner) from \(store.bucket.location)")
            }
        }
    }

    struct AcceptLoss: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Resume garbage collection after the bucket's log was damaged.",
            discussion: """
                Deletes the segments that have no intact copy. The blobs of names that are still missing from the log \
                become garbage, so first run `edgenode verify` on the owners, or restore a backup.
                """)

        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            try await BucketCommand.withBucket(options) { store, identity in
                try await BucketCommand.requireOwner(identity, of: store.bucket)
                let log = BucketLog(store.bucket)
                _ = try await log.read(try await store.bucket.list(BucketStore.log)) { _ in }
                try await log.closeGaps(log.chain.gaps)
                for key in log.corruptSegments { try await log.delete(key) }
                try await store.bucket.delete(BucketStore.incomplete)
                Terminal.show(
                    "accepted the log as it is; garbage collection is on"
                )
            }
        }
    }
}
