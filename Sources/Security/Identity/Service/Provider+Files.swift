import FeatureSettings
import Support
import Upstream

extension Provider {
    /// Returns the keys of `keys_file`, if that is set. Blocks.
    func configuredKeys() throws(CommandFailure) -> KeySet? {
        guard let keysFile else { return nil }
        if let keys = KeySet(file: keysFile) { return keys }
        throw CommandFailure(
            .configuration,
            "access.oidc \(name): \(keysFile) is not a readable JSON Web Key Set with a signature key")
    }

    /// Reads every file that the table names. Blocks.
    package func checkFiles() throws(CommandFailure) {
        _ = try configuredKeys()
        do {
            _ = try caFile.map { try UpstreamTLS(caFiles: [$0]) }
            for case let file? in [tokenFile, clientSecretFile] { _ = try TextFile.firstLine(of: file) }
        } catch { throw CommandFailure(.configuration, "access.oidc \(name): \(error)") }
    }
}
