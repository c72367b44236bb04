import Certificates
import Sigstore
import Support

/// What a `[[policy]]` table requires of content.
package struct Requirements: Sendable, Equatable {
    package var keyFiles: [String] = []
    package var identities: [SignerIdentity] = []
    package var trustedRootFile: String?
    package var minimumAge: Duration?
    package var deniesVulnerable = false
    /// By an advisory's ID or alias: the end of its exception, in seconds since 1970.
    package var exceptions: [String: Int] = [:]
    /// Whether zips are served while the node has no vulnerability database.
    package var allowsWithoutDatabase = false
    package var isReportOnly = false

    package init() {}

    package var files: [String] { keyFiles + [trustedRootFile].compactMap(\.self) }

    /// Returns nil if no signature is required. Blocks.
    package func readSigners() throws(CommandFailure) -> Signers? {
        func read<Value>(_ file: String, _ remedy: String, _ parse: (String) throws -> Value)
            throws(CommandFailure) -> Value
        {
            let text: String
            do throws(TextFileError) { text = try TextFile(file).text } catch {
                throw CommandFailure(.configuration, "\(file): \(error.reason); \(remedy)")
            }
            do { return try parse(text) } catch {
                throw CommandFailure(.configuration, "\(file): \(error); \(remedy)")
            }
        }
        guard !files.isEmpty else { return nil }
        var (keys, root) = ([PublicKey](), TrustedRoot?.none)
        for file in keyFiles {
            keys.append(try read(file, "use a PEM public key such as cosign.pub") { try PublicKey(pem: $0) })
        }
        if let file = trustedRootFile {
            root = try read(file, "use Sigstore's trusted_root.json") {
                try TrustedRoot(parsing: Array($0.utf8))
            }
        }
        return Signers(keys: keys, identities: identities, root: root)
    }
}
