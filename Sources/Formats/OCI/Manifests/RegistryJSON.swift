import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONEncoder

/// Encodes JSON in the format that the registry endpoints send.
package enum RegistryJSON {
    package static func encode(_ value: some Encodable) -> [UInt8] {
        do {
            return try JSONCoding.encode(value)
        } catch {
            preconditionFailure("text and numbers always encode: \(error)")
        }
    }
}
