import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// The body of a registry's error response (OCI distribution specification 1.1, "Error Codes").
package struct RegistryErrorBody: Decodable {
    /// An entry with any content. A field that is missing or not a string is nil.
    package struct Entry: Decodable {
        package let code: String?
        package let message: String?
        /// Empty unless the field is an object of strings.
        package let detail: [String: String]

        private enum CodingKeys: CodingKey { case code, message, detail }

        package init(from decoder: any Decoder) {
            let fields = try? decoder.container(keyedBy: CodingKeys.self)
            code = try? fields?.decode(String.self, forKey: .code)
            message = try? fields?.decode(String.self, forKey: .message)
            detail = (try? fields?.decode([String: String].self, forKey: .detail)) ?? [:]
        }
    }

    package let errors: [Entry]

    /// Returns nil unless `bytes` are a JSON object with a list of errors.
    package static func decode(_ bytes: [UInt8]) -> Self? {
        try? JSONDecoder().decode(Self.self, from: Data(bytes))
    }
}
