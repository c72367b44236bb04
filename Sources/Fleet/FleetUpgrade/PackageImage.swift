import Certificates
import FoundationEssentials
import Glibc
import OCI
import Support

/// The image with a signed package for each architecture, and the directory that carries it from the machine that signs
/// to the one that publishes (Sources/Fleet/package-format.md). Its functions block.
package struct PackageImage: Sendable {
    package struct Entry: Sendable {
        package let signed: SignedPackage
        package let details: SignedPackage.Details
        package let manifest: [UInt8]
        package let configuration: [UInt8]
        package let layer: [UInt8]
    }

    private static let blobLimit = 1 << 30

    package let entries: [Entry]

    package var index: [UInt8] { SignedPackage.index(of: entries.map { ($0.signed, $0.manifest) }) }

    /// - Parameter packages: the paths of Debian packages.
    package init(signing packages: [String], minimumVersion: String?, key: PrivateKey, allowsWeakKey: Bool)
        throws
    {
        let publicKey = try key.publicKey
        if !allowsWeakKey { try Self.checkStrength(of: publicKey) }
        entries = try packages.map { path in
            let layer = try PackageLayer(converting: path, minimumVersion: minimumVersion)
            let signed = try SignedPackage(
                version: layer.version, architecture: layer.architecture, layer: layer.bytes, key: key)
            let details = SignedPackage.Details(
                architecture: layer.architecture, key: publicKey, storeFormat: layer.storeFormat,
                minimumVersion: layer.minimumVersion)
            let configuration = signed.configuration(archive: layer.archive)
            return Entry(
                signed: signed, details: details,
                manifest: signed.manifest(configuration: configuration, details: details),
                configuration: configuration, layer: layer.bytes)
        }
        guard Set(entries.map(\.signed.architecture)).count == entries.count else {
            throw CommandFailure(.usage, "give only one package for each architecture")
        }
    }

    /// Reads a directory of `write(to:)`, and verifies its digests and its signatures by the keys that it names.
    package init(directory: String, allowsWeakKey: Bool) throws {
        do { entries = try Self.read(directory) } catch {
            throw CommandFailure(
                .badData,
                "\(directory) is incomplete or damaged (\(error)); copy it again, or repeat edgenode package sign"
            )
        }
        for entry in entries where !allowsWeakKey { try Self.checkStrength(of: entry.details.key) }
    }

    /// Creates a directory in the OCI image layout.
    package func write(to directory: String) throws(CommandFailure) {
        for path in [directory, "\(directory)/blobs", "\(directory)/blobs/sha256"] {
            guard mkdir(path, 0o777) == 0 else {
                throw CommandFailure(
                    .cannotCreate,
                    "cannot create \(path): \(ErrorMessage.system(errno)); choose another --output")
            }
        }
        let blobs = entries.flatMap { [$0.layer, $0.configuration, $0.manifest] }
        var files = blobs.map { (path: Self.path(of: Digest(of: $0), in: directory), bytes: $0) }
        files.append(("\(directory)/oci-layout", Array(#"{"imageLayoutVersion":"1.0.0"}"#.utf8)))
        files.append(("\(directory)/index.json", index))
        for file in files {
            do { try AtomicFile.write(file.bytes, to: file.path, mode: 0o644) } catch {
                try? FileManager.default.removeItem(atPath: directory)
                throw CommandFailure(.inputOutput, "\(error)")
            }
        }
    }

    private static func checkStrength(of key: PublicKey) throws(CommandFailure) {
        guard let weakness = key.weakness else { return }
        throw CommandFailure(
            .badData,
            "the signing key is too weak: it is \(weakness). Create a new one with: openssl genpkey -algorithm EC "
                + "-pkeyopt ec_paramgen_curve:P-256\n"
                + "If the nodes trust only the weak key, see \"Replace the signing key\" in docs/fleet/upgrade.md, and pass "
                + "--allow-weak-key.")
    }

    private static func read(_ directory: String) throws -> [Entry] {
        func blob(_ digest: Digest) throws -> [UInt8] {
            let file = try TextFile(path(of: digest, in: directory), limit: blobLimit)
            guard Digest(digest.algorithm, of: file.bytes) == digest else {
                throw CommandFailure(.badData, "\(file.name) does not match its digest")
            }
            return file.bytes
        }
        let index = try Manifest(parsing: try TextFile("\(directory)/index.json").bytes)
        guard !index.manifests.isEmpty else { throw CommandFailure(.badData, "index.json lists no package") }
        return try index.manifests.map { descriptor in
            let bytes = try blob(descriptor.digest)
            let manifest = try Manifest(parsing: bytes)
            guard let details = SignedPackage.Details(manifest), let configuration = manifest.config else {
                throw CommandFailure(.badData, "the image is not a signed package")
            }
            let signed = try SignedPackage(
                verifying: manifest, architecture: details.architecture, keys: [details.key],
                allowsWeakKey: true)
            return Entry(
                signed: signed, details: details, manifest: bytes,
                configuration: try blob(configuration.digest),
                layer: try blob(signed.layer))
        }
    }

    private static func path(of digest: Digest, in directory: String) -> String {
        "\(directory)/blobs/\(digest.algorithm.rawValue)/\(digest.hex)"
    }
}
