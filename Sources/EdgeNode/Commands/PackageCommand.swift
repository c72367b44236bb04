import ArgumentParser
import Certificates
import ChunkStore
import FleetSite
import FleetUpgrade
import FoundationEssentials
import OCI
import Support

/// The hidden subcommands serve the scripts in `packaging`. After an upgrade or a rollback, the script of another release
/// calls them, so their arguments and output must not change.
struct PackageCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "package", abstract: "Publish edgenode's Debian package, to upgrade sites by a rollout.",
        subcommands: [Publish.self, Fetch.self, Report.self, StoreFormat.self])

    /// The rollout whose runner upgrades the node.
    static let rollout = "edgenode"

    struct Publish: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "publish",
            abstract: "Sign packages, and push them as an image of a hosted registry.",
            discussion: """
                Needs dpkg-deb. A node installs the package if it has the public key in /etc/edgenode/upgrade.pub \
                and runs the unit edgenode-run@edgenode.

                EXAMPLE
                  edgenode package publish --key upgrade.key --as site/edgenode:0.5.0 edgenode_*.deb
                  edgenode rollout create edgenode --from site/edgenode:0.5.0 --to '*' --canary shop-oslo
                """)

        @Argument(
            help: ArgumentHelp("One package for each architecture.", valueName: "package"),
            completion: .file(extensions: ["deb"]))
        var packages: [String]
        @Option(
            help: ArgumentHelp("The private ECDSA or RSA key, as PEM.", valueName: "file"),
            completion: .file())
        var key: String
        @Option(name: .customLong("as"), help: ArgumentHelp("The image's name and tag.", valueName: "image"))
        var image: String
        @OptionGroup var location: NodeAddressOptions

        mutating func validate() throws { location.url = try location.url ?? location.options.loginURL() }

        func run() async throws {
            let signer: PrivateKey
            do { signer = try PrivateKey(pem: try TextFile(key).text) } catch {
                throw CommandFailure(.noInput, "--key: \(error)")
            }
            let repository = try RepositoryClient(image, at: try location.client())
            guard let tag = repository.reference.tag, repository.reference.digest == nil else {
                throw CommandFailure(.usage, "--as needs a tag instead of a digest")
            }
            let layers = try packages.map { try PackageLayer(converting: $0) }
            guard Set(layers.map(\.architecture)).count == layers.count else {
                throw CommandFailure(.usage, "give only one package for each architecture")
            }
            var entries: [(SignedPackage, manifest: [UInt8])] = []
            for layer in layers {
                let signed = try SignedPackage(
                    version: layer.version, architecture: layer.architecture, layer: layer.bytes, key: signer)
                let configuration = signed.configuration(archive: layer.archive)
                let manifest = signed.manifest(configuration: configuration)
                try await repository.push(blob: layer.bytes)
                try await repository.push(blob: configuration)
                try await repository.push(
                    manifest: manifest, type: MediaType.manifest, as: "\(Digest(of: manifest))")
                entries.append((signed, manifest))
            }
            try await repository.push(
                manifest: SignedPackage.index(of: entries), type: MediaType.index, as: tag.text)
            for layer in layers { describe(layer) }
        }

        private func describe(_ layer: PackageLayer) {
            Terminal.show(
                "published edgenode \(layer.version) for \(layer.architecture) as \(image), "
                    + "with store format \(layer.storeFormat)")
            guard layer.storeFormat > Schema.current else { return }
            Terminal.printError(
                "warning: version \(Version.text) reads store formats up to \(Schema.current), so a node cannot "
                    + "return to it once \(layer.version) has migrated its store")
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
            let signed = try SignedPackage(verifying: manifest, architecture: architecture, keys: trusted)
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
