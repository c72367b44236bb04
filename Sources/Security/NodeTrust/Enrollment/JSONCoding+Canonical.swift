import Support

extension JSONCoding {
    /// Encodes a value that consists of strings and integers. Equal values have equal bytes.
    package static func canonical(_ value: some Encodable) -> [UInt8] {
        do { return try encode(value) } catch {
            preconditionFailure("strings and integers can always be encoded: \(error)")
        }
    }
}
