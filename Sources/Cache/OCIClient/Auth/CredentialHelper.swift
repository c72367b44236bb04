import ChunkStore
import FeatureSettings
import Routing
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// A `docker-credential-<name>` program on the PATH that provides a registry's secret
/// (docker/docker-credential-helpers, "Development"). It is run with `get`, reads the server name from
/// standard input and writes JSON to standard output.
package struct CredentialHelper: Sendable {
    package let name: String
    /// The program is killed after this time.
    package let timeout: Duration

    /// The maximum size of the program's output, in bytes.
    package static let answerLimit = 64 << 10

    package init(name: String, timeout: Duration = .seconds(20)) {
        precondition(
            CredentialHelperName.isValid(name), "the caller must validate the credential helper's name")
        self.name = name
        self.timeout = timeout
    }

    /// Dedicated threads, because a helper may block on a key store, the network or a user.
    private static let threads = Result { try BlockingPool(name: "credential-helper", threads: 2) }

    /// - Returns: nil if the helper has no credentials for the server.
    /// - Throws: `CredentialHelperError`, which never includes the program's standard output.
    package func credential(for server: String) async throws(CredentialHelperError) -> RegistryCredential? {
        let (name, timeout) = (name, timeout)
        let answer: Result<RegistryCredential?, CredentialHelperError>
        do {
            answer = try await Self.threads.get().run {
                Result { () throws(CredentialHelperError) in try Self.run(name, server, within: timeout) }
            }
        } catch {
            throw CredentialHelperError(name, "failed to start a thread: \(error)")
        }
        return try answer.get()
    }

    private struct Answer: Decodable {
        enum CodingKeys: String, CodingKey {
            case user = "Username"
            case secret = "Secret"
        }
        var user: String
        var secret: String
    }

    private static func run(
        _ name: String, _ server: String, within timeout: Duration
    ) throws(CredentialHelperError) -> RegistryCredential? {
        let (output, status): ([UInt8], Int)
        do throws(ChildProcess.Failure) {
            (output, status) = try ChildProcess.run(
                "docker-credential-\(name)", ["get"], input: Array("\(server)\n".utf8.prefix(4096)),
                limit: answerLimit, within: timeout)
        } catch {
            throw CredentialHelperError(name, error.reason)
        }
        guard status == 0 else {
            // The reference implementation prints this message if it has no credentials.
            let text = String(decoding: output.prefix(200), as: UTF8.self)
            if text.contains("credentials not found") { return nil }
            throw CredentialHelperError(name, "exited with status \(status)")
        }
        let answer: Answer
        do { answer = try JSONDecoder().decode(Answer.self, from: Data(output)) } catch {
            throw CredentialHelperError(name, "its output is not valid credential helper JSON")
        }
        guard !answer.secret.isEmpty else { throw CredentialHelperError(name, "returned an empty secret") }
        if answer.user == "<token>" { return .identityToken(answer.secret) }
        return .fixed(.basic(user: answer.user, password: answer.secret))
    }
}

package struct CredentialHelperError: Error, Equatable, CustomStringConvertible {
    package let name: String
    package let reason: String

    init(_ name: String, _ reason: String) {
        self.name = name
        self.reason = reason
    }

    package var description: String { "credential helper docker-credential-\(name): \(reason)" }
}
