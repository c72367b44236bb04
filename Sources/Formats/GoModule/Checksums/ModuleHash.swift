import Support

/// The `h1:` checksum of a module's files or of its go.mod: the SHA-256 of one line per file, sorted by name.
/// Each line has the file's SHA-256 in hexadecimal, two spaces and the name (golang.org/x/mod/sumdb/dirhash,
/// `Hash1`).
public struct ModuleHash: Hashable, Sendable, CustomStringConvertible {
    /// Exactly 32 bytes.
    public let bytes: [UInt8]

    /// Parses `h1:<base64>`; nil for anything else, other algorithms included.
    public init?(_ text: some StringProtocol) {
        guard text.hasPrefix("h1:"), let bytes = Base64.decode(text.dropFirst(3)), bytes.count == 32 else {
            return nil
        }
        self.bytes = bytes
    }

    /// Returns the checksum of a go.mod file, which is the `/go.mod h1:` value in go.sum.
    public static func goMod(_ file: some Collection<UInt8>) -> ModuleHash {
        let digest = SHA256.hash(Array(file))
        return ModuleHash(sortedFiles: [(ArraySlice("go.mod".utf8), digest[...])])
    }

    /// Computes the checksum of files, sorted bytewise by their full names in the zip, from their SHA-256
    /// digests. A repeated name counts each time.
    init(sortedFiles: some Sequence<(ArraySlice<UInt8>, ArraySlice<UInt8>)>) {
        var hash = SHA256()
        var line = [UInt8](repeating: UInt8(ascii: " "), count: 2 * SHA256.byteCount + 2)
        for (name, digest) in sortedFiles {
            line.withUnsafeMutableBytes { Hex.write(Array(digest), to: $0) }
            hash.update(line)
            name.withUnsafeBytes { hash.update($0) }
            hash.update(Self.newline)
        }
        bytes = hash.finalize()
    }

    private static let newline = [UInt8(ascii: "\n")]

    /// `h1:<base64>`
    public var description: String { "h1:" + Base64.encode(bytes) }
}
