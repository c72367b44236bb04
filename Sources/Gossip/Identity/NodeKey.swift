import CSodium

/// An error in creating, reading or saving a node key.
public enum NodeKeyError: Error, Equatable, CustomStringConvertible {
    case cannotOpen(path: String, reason: String)
    case cannotWrite(path: String, reason: String)
    case alreadyExists(path: String)
    /// All users can access the file.
    case exposed(path: String, mode: UInt32)
    case notAFile(path: String)
    case unknownVersion(path: String, found: String)
    case malformed(path: String)
    case noMemory

    public var description: String {
        switch self {
        case .cannotOpen(let path, let reason): "cannot read node key \(path): \(reason)"
        case .cannotWrite(let path, let reason): "cannot write node key \(path): \(reason)"
        case .alreadyExists(let path):
            "node key \(path) already exists; delete it only to give this node a new identity"
        case .exposed(let path, let mode):
            "node key \(path) is accessible to other users (mode \(String(mode & 0o777, radix: 8))); run: chmod 600 \(path)"
        case .notAFile(let path): "node key \(path) is not a regular file"
        case .unknownVersion(let path, let found):
            "node key \(path) begins with \"\(found)\", but this version reads \"\(NodeKeyFile.version)\"; use the edgenode version that wrote it"
        case .malformed(let path):
            "node key \(path) is corrupt; restore it from a backup, or delete it to give this node a new identity"
        case .noMemory:
            "cannot lock memory for the node key; raise the locked memory limit (ulimit -l)"
        }
    }
}

/// A node's identity: an Ed25519 key pair (RFC 8032) whose secret key never leaves this process.
///
/// The secret key is kept in locked memory, is wiped when the last reference is released, and is written only
/// to the key file and its copies.
public final class NodeKey: Sendable {
    public static let signatureByteCount = 64
    static let seedByteCount = 32
    private static let secretByteCount = 64

    /// The public key.
    public let id: NodeID
    private let secret: SecretBytes

    /// Generates a key with the system's random number generator.
    /// - Throws: `NodeKeyError.noMemory`.
    public static func generate() throws -> NodeKey {
        try NodeKey(seed: SecretBytes(count: seedByteCount) { randombytes_buf($0, seedByteCount) })
    }

    /// Derives the key from `seed` (32 bytes, RFC 8032 section 5.1.5).
    init(seed: SecretBytes) throws {
        var publicKey = [UInt8](repeating: 0, count: NodeID.byteCount)
        secret = try SecretBytes(count: Self.secretByteCount) { secret in
            seed.withBytes { _ = crypto_sign_ed25519_seed_keypair(&publicKey, secret, $0) }
        }
        guard let id = NodeID(bytes: publicKey) else { throw NodeKeyError.noMemory }
        self.id = id
    }

    /// Like `init(seed:)`, for tests that need the same nodes in every run.
    /// - Returns: nil unless there are `seedByteCount` bytes.
    package convenience init?(seedBytes: [UInt8]) throws {
        guard seedBytes.count == Self.seedByteCount else { return nil }
        try self.init(
            seed: SecretBytes(count: Self.seedByteCount) { pointer in
                for (index, byte) in seedBytes.enumerated() { pointer[index] = byte }
            })
    }

    /// Returns the deterministic 64-byte signature over `message`.
    public func sign(_ message: [UInt8]) -> [UInt8] {
        var signature = [UInt8](repeating: 0, count: Self.signatureByteCount)
        secret.withBytes {
            _ = crypto_sign_ed25519_detached(&signature, nil, message, UInt64(message.count), $0)
        }
        return signature
    }

    /// Deterministically derives 32 secret bytes for the purpose named by `domain`.
    public func derivedKey(_ domain: String) -> [UInt8] {
        withSecret { secret in
            Blake2b.hash(
                Array(domain.utf8), key: Array(UnsafeBufferPointer(start: secret, count: Self.seedByteCount)),
                count: 32)
        }
    }

    /// Calls `body` with the 64-byte secret key in libsodium's format.
    func withSecret<Result>(_ body: (UnsafePointer<UInt8>) throws -> Result) rethrows -> Result {
        try secret.withBytes(body)
    }

    /// Calls `body` with the seed, `seedByteCount` bytes. Only for the key file.
    func withSeed<Result>(_ body: (UnsafePointer<UInt8>) throws -> Result) rethrows -> Result {
        // libsodium's secret key is the seed followed by the public key.
        try secret.withBytes(body)
    }
}
