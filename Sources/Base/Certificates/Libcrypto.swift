import CCipher

/// A libcrypto operation that failed, or input that it cannot parse.
package struct CryptoError: Error, CustomStringConvertible {
    package let description: String

    /// Also empties the thread's error queue.
    init(_ description: String) {
        ERR_clear_error()
        self.description = description
    }
}

/// Adapters for libcrypto's calling conventions.
enum Libcrypto {
    /// Calls an `i2d_` function.
    static func der(_ encode: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>?) -> Int32) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: max(0, Int(encode(nil))))
        bytes.withUnsafeMutableBufferPointer { buffer in
            var cursor = buffer.baseAddress
            if !buffer.isEmpty { _ = encode(&cursor) }
        }
        return bytes
    }

    /// Calls a `d2i_` function.
    static func parse(
        _ der: [UInt8], _ decode: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?
    ) -> OpaquePointer? {
        der.withUnsafeBufferPointer { buffer in
            var cursor = buffer.baseAddress
            return buffer.isEmpty ? nil : decode(&cursor, buffer.count)
        }
    }

    /// Returns what `write` writes to a BIO.
    static func text(_ write: (OpaquePointer?) -> Int32) -> String {
        let bio = BIO_new(BIO_s_mem())
        defer { BIO_free(bio) }
        _ = write(bio)
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(bio))
        BIO_read(bio, &bytes, Int32(bytes.count))
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Lets `read` read `text` from a BIO.
    static func reading<Result>(_ text: String, _ read: (OpaquePointer?) -> Result) -> Result {
        Array(text.utf8.prefix(16 << 20)).withUnsafeBytes { bytes in
            let bio = BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count))
            defer { BIO_free(bio) }
            let result = read(bio)
            ERR_clear_error()
            return result
        }
    }

    static func bytes(of string: UnsafePointer<ASN1_STRING>?) -> [UInt8] {
        guard let string else { return [] }
        return Array(
            UnsafeBufferPointer(start: ASN1_STRING_get0_data(string), count: Int(ASN1_STRING_length(string))))
    }
}
