import Support

import struct FoundationEssentials.Data

/// The reason why a signature does not count.
package struct SignatureError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// The size limit of a bundle, a signed payload and a trusted root, in bytes.
package let signatureByteLimit = 1 << 20

func decode<Value: Decodable>(_ bytes: some Collection<UInt8>, as what: String) throws(SignatureError)
    -> Value
{
    guard bytes.count <= signatureByteLimit else { throw SignatureError("the \(what) is larger than 1 MiB") }
    do { return try JSONCoding.decode(Value.self, from: bytes) } catch {
        throw SignatureError("the \(what) is malformed")
    }
}

/// A number that is not negative. Protocol buffers write it as a string.
struct Count: Decodable {
    let value: Int

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let value = try (try? container.decode(Int.self)) ?? Int(container.decode(String.self)),
            value >= 0
        else {
            throw SignatureError("invalid number")
        }
        self.value = value
    }
}

struct RawBytes: Decodable { var rawBytes: Data }
struct LogID: Decodable { var keyId: Data }
struct CertificateChain: Decodable { var certificates: [RawBytes] }
