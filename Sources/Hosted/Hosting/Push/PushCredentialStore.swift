import ChunkStore
import RegistryCore
import Support
import Synchronization
import Upstream

/// Stores the client credentials of undelivered pushes, in a file that only the node's user can read.
package final class PushCredentialStore: Sendable {
    private struct Login: Codable, Equatable {
        var user: String?
        var secret: String
    }

    /// If nil, the credentials are lost when the process exits.
    private let file: StateFile?
    /// The credentials, if there is no file.
    private let logins: Mutex<[String: Login]> = Mutex([:])
    /// Held while the file is read and rewritten. It is static because the previous configuration's queue
    /// uses the file too.
    private static let lock = AsyncMutex()

    package init(path: String?) { file = path.map { StateFile($0) } }

    /// Stores the pusher's credentials durably, and keeps them at least until `body` has stored the push that
    /// needs them.
    /// - Parameter body: receives the key of the credentials, or nil for the node's own.
    func keeping<Value: Sendable>(
        _ identity: UpstreamIdentity, _ body: (String?) async throws -> Value
    ) async throws -> Value {
        guard case .client(let credential) = identity else { return try await body(nil) }
        let login =
            switch credential {
            case .basic(let user, let password): Login(user: user, secret: password)
            case .bearer(let token): Login(secret: token)
            }
        return try await Self.lock.locked {
            var known = try await read()
            if let same = known.first(where: { $0.value == login }) { return try await body(same.key) }
            let key = Hex.encode((0..<8).map { _ in UInt8.random(in: 0...255) })
            known[key] = login
            try await write(known)
            return try await body(key)
        }
    }

    package func credential(_ key: String) async -> UpstreamCredential? {
        guard let login = try? await Self.lock.locked({ try await read()[key] }) else { return nil }
        return login.user.map { .basic(user: $0, password: login.secret) } ?? .bearer(token: login.secret)
    }

    /// Removes the credentials that no queued push needs.
    func tidy(_ store: ChunkStore) async throws {
        try await Self.lock.locked {
            let known = try await read()
            let keys = Set(try await store.references(prefix: PendingPush.prefix).compactMap(\.validator))
            let left = known.filter { keys.contains($0.key) }
            if left.count < known.count { try await write(left) }
        }
    }

    private func read() async throws -> [String: Login] {
        guard let file else { return logins.withLock { $0 } }
        // An unreadable file (for example, out of file descriptors) throws, so that it is not overwritten.
        return try await file.load([String: Login].self) ?? [:]
    }

    private func write(_ changed: [String: Login]) async throws {
        guard let file else { return logins.withLock { $0 = changed } }
        try await file.save(json: changed, formatting: [])
    }
}
