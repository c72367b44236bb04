import HTTPFront
import Support

/// How the error of a route's handler is written to a response, and read from one.
package struct FailureFormat: Sendable {
    let encode: @Sendable (any Error) -> Response
    /// `loginHint` is the remedy to append to a denial.
    package let decode: @Sendable (_ status: Int, _ body: [UInt8], _ loginHint: String) -> CommandFailure

    package init(
        encode: @escaping @Sendable (any Error) -> Response,
        decode: @escaping @Sendable (_ status: Int, _ body: [UInt8], _ loginHint: String) -> CommandFailure
    ) {
        self.encode = encode
        self.decode = decode
    }

    /// The error's text, with the first status that applies.
    /// - Parameters:
    ///   - categories: the statuses for categories of `CommandFailure`.
    ///   - types: the statuses for types of errors.
    ///   - unexpected: the status for any other error.
    package static func text(
        _ categories: [CommandFailure.Status: Int] = [.usage: 400], types: [(any Error.Type, Int)] = [],
        unexpected: Int = 500
    ) -> FailureFormat {
        FailureFormat(
            encode: { error in
                let byCategory = (error as? CommandFailure).flatMap { categories[$0.status] }
                let byType = types.first { $0.0 == type(of: error) }?.1
                return .text(Status(byCategory ?? byType ?? unexpected), "\(error)")
            }, decode: failure)
    }

    /// Returns the format for a command that reports every status but these as `CommandFailure.unavailable`.
    package func distinguishing(_ statuses: Set<Int>) -> FailureFormat {
        FailureFormat(encode: encode) { status, body, loginHint in
            statuses.contains(status) ? decode(status, body, loginHint) : Self.unexpected(status, body)
        }
    }

    /// Returns the failure for a status that has no meaning of its own.
    package static func unexpected(_ status: Int, _ body: [UInt8]) -> CommandFailure {
        let text = String(decoding: body.prefix(1000), as: UTF8.self).split(separator: "\n").first ?? ""
        return CommandFailure(.unavailable, "the node responded with status \(status): \(text)")
    }

    private static func failure(status: Int, body: [UInt8], loginHint: String) -> CommandFailure {
        let text = String(decoding: body, as: UTF8.self).prefix(10_000).trimmed(of: \.isWhitespace)
        switch status {
        case 400: return CommandFailure(.usage, text)
        case 401, 403: return CommandFailure(.noPermission, text + loginHint)
        case 404, 405, 410:
            return CommandFailure(
                .unavailable, "the node does not know this command; upgrade it, or restart it if you have")
        case 422: return CommandFailure(.incomplete, text)
        default: return unexpected(status, body)
        }
    }
}
