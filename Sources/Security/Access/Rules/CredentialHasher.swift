import Support
import Upstream

/// Computes the Argon2id hashes of credentials, one at a time, and caches them for a day.
actor CredentialHasher {
    private let keyedHash = KeyedHash()
    private let hashing = AsyncMutex()
    private var hashes = ExpiringCache<KeyedHash.Value, Task<String?, Never>>(limit: 1024)
    private var queued = 0

    func isCached(_ credential: UpstreamCredential, salt: String) -> Bool {
        hashes.value(for: keyedHash(salt, credential.hashInput), now: .now) != nil
    }

    /// Returns nil if `queueLimit` hashes are waiting already, or if memory is short.
    /// - Parameter salt: in Base64.
    func hash(of credential: UpstreamCredential, salt: String, queueLimit: Int = 64) async -> String? {
        let key = keyedHash(salt, credential.hashInput)
        if let known = hashes.value(for: key, now: .now) { return await known.value }
        guard queued < queueLimit, let salt = Base64.decode(salt) else { return nil }
        queued += 1
        defer { queued -= 1 }
        let task = Task { [hashing] () -> String? in
            try? await hashing.locked { @Sendable in
                try await StateFile.onThread { PasswordHash.derive(credential.hashInput, salt: salt) }
            }
        }
        hashes.set(task, for: key, until: .now + .seconds(86_400))
        let hash = await task.value
        if hash == nil { hashes.remove(key) }
        return hash
    }
}

extension UpstreamCredential {
    /// A user name cannot contain a colon (RFC 7617).
    fileprivate var hashInput: String {
        switch self {
        case .basic(let user, let password): "basic:\(user):\(password)"
        case .bearer(let token): "bearer:\(token)"
        }
    }
}
