import struct FoundationEssentials.Data

/// Reads certificates and keys from PEM files (RFC 7468), ignoring any surrounding text, or from DER files.
public enum PEMFile {
    /// Returns the certificates in a file as PEM.
    /// - Throws: `PEMFileError` if there are none. The data between the BEGIN and END markers is not
    ///   validated.
    public static func certificates(in path: String) throws(PEMFileError) -> [UInt8] {
        try eachCertificate(in: path).flatMap { $0 }
    }

    /// Like `certificates(in:)`, but returns each certificate separately.
    public static func eachCertificate(in path: String) throws(PEMFileError) -> [[UInt8]] {
        let blocks = try blocks(in: path)
        let certificates = blocks.filter { $0.label.hasSuffix("CERTIFICATE") }
        guard certificates.isEmpty else { return certificates.map(\.bytes) }
        if blocks.contains(where: { $0.label == "PKCS7" }) { throw pkcs7(path, "PEM") }
        throw PEMFileError("the file contains no certificate" + found(blocks))
    }

    /// Returns the private key in a file as PEM.
    /// - Throws: `PEMFileError` if there is no key or it is password-protected.
    public static func privateKey(in path: String) throws(PEMFileError) -> [UInt8] {
        let blocks = try blocks(in: path)
        guard let key = blocks.first(where: { $0.label.hasSuffix("PRIVATE KEY") }) else {
            throw PEMFileError("the file contains no private key" + found(blocks))
        }
        guard !key.isEncrypted else {
            throw PEMFileError(
                "the key is password-protected; decrypt it with: openssl pkey -in \(path) -out NEW")
        }
        return key.bytes
    }

    private static func pkcs7(_ path: String, _ form: String) -> PEMFileError {
        PEMFileError(
            "the file is PKCS #7 (.p7b); extract the certificates with: "
                + "openssl pkcs7 -print_certs -inform \(form) -in \(path) -out NEW")
    }

    private static func found(_ blocks: [Block]) -> String {
        blocks.isEmpty ? "" : ", only " + Set(blocks.map(\.label)).sorted().joined(separator: ", ")
    }

    private struct Block {
        let label: String
        let isEncrypted: Bool
        /// The block, normalized to lines of 64 characters. Web forms turn line breaks into spaces or `\n`,
        /// and email quoting puts `>` before each line.
        let bytes: [UInt8]

        init(_ label: String, _ body: some Sequence<UInt8>) {
            self.label = label
            var (letters, isEscape): ([UInt8], Bool) = ([], false)
            var isEncrypted = label.hasPrefix("ENCRYPTED ")
            for byte in body {
                switch byte {
                case _ where isEscape: isEscape = false
                case UInt8(ascii: "\\"): isEscape = true
                // A colon occurs only in the headers of an encrypted key (RFC 1421).
                case UInt8(ascii: ":"): isEncrypted = true
                case 0x30...0x39, 0x41...0x5a, 0x61...0x7a, UInt8(ascii: "+"), UInt8(ascii: "/"),
                    UInt8(ascii: "="):
                    letters.append(byte)
                default: break
                }
            }
            self.isEncrypted = isEncrypted
            var bytes = Array("-----BEGIN \(label)-----\n".utf8)
            for start in stride(from: 0, to: letters.count, by: 64) {
                bytes += letters[start..<min(start + 64, letters.count)] + [0x0a]
            }
            self.bytes = bytes + "-----END \(label)-----\n".utf8
        }
    }

    private static func blocks(in path: String) throws(PEMFileError) -> [Block] {
        let file: TextFile
        do throws(TextFileError) { file = try TextFile(path) } catch {
            throw PEMFileError("the file \(error.reason)")
        }
        if file.bytes.first == 0x30 { return [try block(ofDER: file.bytes, in: path)] }
        let text: [UInt8]
        // Comments may be in any encoding.
        do throws(TextDecodingError) { text = try TextDecoding.plain(file.bytes) } catch {
            throw PEMFileError("\(error)")
        }
        var blocks: [Block] = []
        var rest = text[...]
        while let begin = rest.firstRange(of: Array("-----BEGIN ".utf8)) {
            rest = rest[begin.upperBound...]
            let label = String(decoding: rest.prefix { $0 != UInt8(ascii: "-") }, as: UTF8.self)
            guard let end = rest.firstRange(of: Array("-----END ".utf8)) else {
                throw PEMFileError("the file ends inside a \(label) block; copy the whole file")
            }
            blocks.append(Block(label, rest[..<end.lowerBound].dropFirst(label.utf8.count + 5)))
            rest = rest[end.upperBound...]
        }
        return blocks
    }

    /// Converts one DER value to PEM. Its first bytes identify its type (RFC 5280, 5208, 8017, 5915, 7292,
    /// 2315).
    private static func block(ofDER bytes: [UInt8], in path: String) throws(PEMFileError) -> Block {
        // Skip the outer tag and its length, which is one byte, or as many more as the first byte specifies.
        let length = bytes.count > 1 && bytes[1] > 0x80 ? 2 + Int(bytes[1] & 0x7f) : 2
        let label: String
        switch bytes.dropFirst(length).prefix(4).map({ $0 }) {
        case let start where start.first == 0x30: label = "CERTIFICATE"
        case let start where start.first == 0x06: throw pkcs7(path, "DER")
        case let start where start.starts(with: [0x02, 0x01, 0x03]):
            throw PEMFileError(
                "the file is PKCS #12 (.pfx, .p12); convert it to PEM with: "
                    + "openssl pkcs12 -in \(path) -nodes -out NEW")
        case [0x02, 0x01, 0x00, 0x30]: label = "PRIVATE KEY"
        case [0x02, 0x01, 0x00, 0x02]: label = "RSA PRIVATE KEY"
        case [0x02, 0x01, 0x01, 0x04]: label = "EC PRIVATE KEY"
        default: throw PEMFileError("the file is neither PEM nor a DER certificate or key")
        }
        return Block(label, Data(bytes).base64EncodedData())
    }
}

/// The reason why a file yields no certificate or key. The caller adds the file name.
public struct PEMFileError: Error, Equatable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }

    /// Returns a readable reason why a certificate or key cannot be used. Any error other than `PEMFileError`
    /// comes from parsing the data between the markers.
    public static func reason(_ error: any Error) -> String {
        error is PEMFileError
            ? "\(error)" : "the data between BEGIN and END is corrupt or of an unsupported type"
    }
}
