import ArgumentParser
import Certificates
import ChunkStore
import FleetSite
import FleetUpgrade
import FoundationEssentials
import NodeCommands
import NodeRuntime
import OCI
import Support

/// The hidden subcommands serve the scripts in `packaging`. After an upgrade or a rollback, the script of another release
/// calls them, so their arguments and output must not change.
struct PackageCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "package",
        abstract: "Sign and publish edgenode's Debian package, to upgrade sites by a rollout.",
        subcommands: [Sign.self, Publish.self, Fetch.self, Report.self, StoreFormat.self])

    /// The rollout whose runner upgrades the node.
    static let rollout = "edgenode"

    struct SigningOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The oldest version that a node accepts by a rollout once it has installed this package.",
                valueName: "version"))
        var minimumVersion: String?
        @Flag(help: "Accept an RSA key of less than 2048 bits, or an ECDSA key of less than 256 bits.")
        var allowWeakKey = false

        func sign(_ packages: [String], keyFile: String) throws -> PackageImage {
            let key: PrivateKey
            do { key = try PrivateKey(pem: try TextFile(keyFile).text) } catch {
                throw CommandFailure(.noInput, "--key: \(error)")
            }
            return try PackageImage(
                signing: packages, minimumVersion: minimumVersion, key: key, allowsWeakKey: allowWeakKey)
        }
    }

    struct Sign: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "sign", abstract: "Sign packages, and write them to a directory for publishing.",
            discussion: """
                Needs dpkg-deb, but no network, login or configuration. The directory contains no secret.

                EXAMPLE
                  edgenode package sign --key upgrade.key --minimum-version 0.7.0 --output signed edgenode_*.deb
                """)

        @Argument(
            help: ArgumentHelp("One package for each architecture.", valueName: "package"),
            completion: .file(extensions: ["deb"]))
        var packages: [String]
        @Option(
            help: ArgumentHelp(
                "The private ECDSA or RSA key, as PEM, or - for standard input.", valueName: "file"),
            completion: .file())
        var key: String
        @Option(
            help: ArgumentHelp("The directory to create.", valueName: "directory"), completion: .directory)
        var output: String
        @OptionGroup var signing: SigningOptions

        func run() throws {
            let image = try signing.sign(packages, keyFile: key)
            try image.write(to: output)
            PackageCommand.describe(image, verb: "signed", place: "in \(output)")
        }
    }

    struct Publish: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "publish",
            abstract: "Push signed packages as an image of a hosted registry.",
            discussion: """
                With --key, it first signs the packages as `edgenode package sign` does. A node installs the \
                package if it has the public key in /etc/edgenode/upgrade.pub and runs the unit edgenode-run@edgenode.

                EXAMPLE
                  edgenode package publish --as site/edgenode:0.7.0 signed
                  edgenode rollout create edgenode --from site/edgenode:0.7.0 --to '*' --canary shop-oslo
                """)

        @Argument(
            help: ArgumentHelp(
                "The directory from edgenode package sign, or with --key, one package for each architecture.",
                valueName: "package"),
            completion: .file())
        var packages: [String]
        @Option(
            help: ArgumentHelp("The private ECDSA or RSA key, as PEM.", valueName: "file"),
            completion: .file())
        var key: String?
        @Option(name: .customLong("as"), help: ArgumentHelp("The image's name and tag.", valueName: "image"))
        var image: String
        @OptionGroup var signing: SigningOptions
        @OptionGroup var location: NodeAddressOptions

        mutating func validate() throws { location.url = try location.url ?? location.options.loginURL() }

        func run() async throws {
            let repository = try RepositoryClient(image, at: try location.client())
            guard let tag = repository.reference.tag, repository.reference.digest == nil else {
                throw CommandFailure(.usage, "--as needs a tag instead of a digest")
            }
            let content = try key.map { try signing.sign(packages, keyFile: $0) } ?? readSigned()
            for entry in content.entries {
                try await repository.push(blob: entry.layer)
                try await repository.push(blob: entry.configuration)
                try await repository.push(
                    manifest: entry.manifest, type: MediaType.manifest, as: "\(Digest(of: entry.manifest))")
            }
            try await repository.push(manifest: content.index, type: MediaType.index, as: tag.text)
            PackageCommand.describe(content, verb: "published", place: "as \(image)")
        }

        private func readSigned() throws -> PackageImage {
            guard packages.count == 1, let directory = packages.first, !directory.hasSuffix(".deb") else {
                throw CommandFailure(
                    .usage,
                    "give one directory from edgenode package sign, or sign the packages now with --key")
            }
            guard signing.minimumVersion == nil else {
                throw CommandFailure(
                    .usage,
                    "the minimum version is signed, so pass --minimum-version to edgenode package sign")
            }
            return try PackageImage(directory: directory, allowsWeakKey: signing.allowWeakKey)
        }
    }

    private static func describe(_ image: PackageImage, verb: String, place: String) {
        for entry in image.entries {
            let (version, details) = (entry.signed.version, entry.details)
            let minimum = details.minimumVersion.map { " and minimum version \($0)" } ?? ""
            Terminal.show(
                "\(verb) edgenode \(version) for \(entry.signed.architecture) \(place), "
                    + "with store format \(details.storeFormat)\(minimum)")
            if details.storeFormat > Schema.current {
                Terminal.printError(
                    "warning: version \(Version.text) reads store formats up to \(Schema.current), so a node cannot "
                        + "return to it once \(version) has migrated its store")
            }
            if details.admitsRelease050 {
                Terminal.printError(
                    "warning: this minimum version lets a node return to release 0.5.0, which installs any signed "
                        + "package; name a later one")
            }
        }
    }

    struct Fetch: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "fetch", abstract: "Verify a published package, and print its version.",
            shouldDisplay: false)

        @Argument(help: "The image, with its digest.") var image: String
        @Option(help: "The file with the trusted public keys, as PEM.") var keys: String
        @Option(help: "The Debian architecture.") var architecture: String
        @Option(help: "Write the verified layer to this new file.") var output: String?
        @Flag(help: "Accept a signature by a weak key.") var allowWeakKey = false
        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            let trusted = try trustedKeys()
            let repository = try RepositoryClient(image, at: try options.loadForRunningNode().runningNode())
            guard let digest = repository.reference.digest else {
                throw CommandFailure(.usage, "the image's name needs a digest")
            }
            var manifest = try await repository.manifest(digest)
            if !manifest.manifests.isEmpty {
                let platform = SignedPackage.platform(of: architecture)
                guard let entry = platform.choice(of: manifest.manifests).first else {
                    throw CommandFailure(
                        .badData, "the image has no package for \(architecture); publish it with one")
                }
                manifest = try await repository.manifest(entry.digest)
            }
            let signed = try SignedPackage(
                verifying: manifest, architecture: architecture, keys: trusted, allowsWeakKey: allowWeakKey)
            if let output {
                let layer = try await repository.blob(signed.layer, size: signed.layerSize)
                try Data(layer).write(to: URL(filePath: output), options: .withoutOverwriting)
            }
            Terminal.show(signed.version)
        }

        private func trustedKeys() throws(CommandFailure) -> [PublicKey] {
            let start = "-----BEGIN PUBLIC KEY-----"
            do {
                let blocks = try TextFile(keys).text.split(separator: start, omittingEmptySubsequences: false)
                let found = try blocks.dropFirst().map { try PublicKey(pem: start + $0) }
                if !found.isEmpty { return found }
            } catch {
                throw CommandFailure(.noInput, "cannot read the keys in \(keys): \(error)")
            }
            throw CommandFailure(.noInput, "\(keys) has no public key; create it with openssl pkey -pubout")
        }
    }

    struct Report: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "report",
            abstract: "Make the node report to the head office, and print its position in its site.",
            shouldDisplay: false)

        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            let request = RunnerService.Request(.confirm, PackageCommand.rollout)
            let reply = try await options.loadForRunningNode().runningNode().call(
                AdminProtocol.runner, request)
            guard let position = reply?.position else {
                throw CommandFailure(.unavailable, "the head office has not accepted a report")
            }
            Terminal.show("reported \(position)")
        }
    }

    struct StoreFormat: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "store-format", abstract: "Print the newest store format that this program reads.",
            shouldDisplay: false)

        func run() { Terminal.show("\(Schema.current)") }
    }
}
