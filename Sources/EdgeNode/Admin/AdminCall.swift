import Bundles
import FoundationEssentials
import Support

/// A call of the admin API, with the types of its arguments and its result.
struct AdminCall<Input: Codable & Sendable, Output: Sendable>: Sendable {
    /// The last part of the path.
    let name: String
    /// The field of the response line that has the result. Empty if the response is a file.
    let field: String

    init(_ name: String, field: String = "") { (self.name, self.field) = (name, field) }
}

extension AdminCall where Output: Codable {
    /// Returns the response line for a result.
    func line(_ output: Output?) throws -> [UInt8] {
        try AdminProtocol.encode(output.map { [field: $0] } ?? [:])
    }

    /// Returns the result in a response line, or nil if the line has none.
    func output(in line: Data) throws -> Output? {
        try JSONDecoder().decode(NamedField<Output>.self, from: line, configuration: field).value
    }
}

/// One field of a JSON object.
private struct NamedField<Value: Decodable>: DecodableWithConfiguration {
    let value: Value?

    init(from decoder: any Decoder, configuration name: String) throws {
        value = try decoder.container(keyedBy: JSONCoding.Key.self).decodeIfPresent(
            Value.self, forKey: JSONCoding.Key(stringValue: name))
    }
}

/// A response line that reports progress or a failure.
struct AdminEvent: Codable, Sendable {
    var progress: WorkProgress?
    var error: String?
    /// Accompanies `error`: the command's exit status, which is the same as without a running node.
    var status: Int32?

    init(progress: WorkProgress) { self.progress = progress }

    init(_ error: any Error) {
        self.error = "\(error)"
        status = (error as? CommandFailure)?.status.exitStatus
    }

    var failure: CommandFailure? {
        let category = CommandFailure.Status.allCases.first { $0.exitStatus == status }
        return error.map { CommandFailure(category ?? .inputOutput, $0) }
    }
}
