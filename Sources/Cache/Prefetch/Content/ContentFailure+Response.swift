import PullThrough
import Support

extension ContentFailure {
    /// Creates the failure for another server's error response.
    package init(receivedStatus status: Int, body: [UInt8]) {
        self.init(
            FailureKind(receivedStatus: status, isTemporary: false), status: status,
            message: Self.message(in: body))
        let details = try? JSONCoding.decode(ErrorDetails.self, from: body)
        pauseSeconds = details?.errors.first?.detail["pause"].flatMap { Int($0) }
    }

    /// Returns the messages of a registry error, or the first line of any other error response.
    package static func message(in body: [UInt8]) -> String {
        if let errors = RegistryErrorBody.decode(body)?.errors, errors.allSatisfy({ $0.code != nil }) {
            return errors.compactMap { $0.message ?? $0.code }.joined(separator: "; ")
        }
        return String(String(decoding: body, as: UTF8.self).split(separator: "\n").first?.prefix(300) ?? "")
    }
}

/// The details of a node's registry error.
private struct ErrorDetails: Decodable {
    struct Entry: Decodable { let detail: [String: String] }
    let errors: [Entry]
}
