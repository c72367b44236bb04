import NIOCore
import Synchronization

/// The files of a database as response bodies. Responses share the large ones, so slow clients do not multiply them.
final class ServedFiles: Sendable {
    private static let smallestShared = 64 << 10

    private let database: VulnerabilityDatabase
    private let shared = Mutex<[String: ByteBuffer]>([:])

    init(_ database: VulnerabilityDatabase) { self.database = database }

    /// Blocks.
    func body(of name: String) -> ByteBuffer? {
        if let body = shared.withLock({ $0[name] }) { return body }
        guard let bytes = name == "vulndb.zip" ? database.zip : database.file(name) else { return nil }
        let body = ByteBuffer(bytes: bytes)
        if bytes.count >= Self.smallestShared { shared.withLock { $0[name] = body } }
        return body
    }
}
