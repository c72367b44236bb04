import Support

/// The generations of a cluster's root key and secret. Generation 0 is that of `cluster init`.
package struct ClusterKeyring: Sendable {
    /// Nil in a cluster with a static member list, which has no rotations.
    package private(set) var roots: RootHistory?
    /// By generation.
    package private(set) var secrets: [ClusterSecret]

    package init(root: NodeID?, secret: ClusterSecret) {
        (roots, secrets) = (root.map(RootHistory.init), [secret])
    }

    package var generation: Int { secrets.count - 1 }

    /// - Returns: false unless the rotation is authentic and the next one, and `secret` is its secret.
    package mutating func append(_ rotation: KeyRotation, secret: ClusterSecret) -> Bool {
        guard KeyRotation.hash(of: secret) == rotation.secretHash, roots?.append(rotation) == true else {
            return false
        }
        secrets.append(secret)
        return true
    }

    @discardableResult
    package mutating func setCarriedMembers(_ members: CarriedMembers) -> Bool {
        roots?.setCarriedMembers(members) == true
    }

    /// Encodes the rotation that leads to a generation, with its secret.
    package func step(to generation: Int) -> [UInt8] {
        (roots?.rotations[generation - 1].encoded ?? []) + secrets[generation].withBytes { Array($0) }
    }

    /// All steps after generation 0.
    package var steps: [UInt8] { secrets.indices.dropFirst().flatMap(step) }

    /// Appends the result of `step(to:)` or `steps`.
    package mutating func append(steps: some Collection<UInt8>) throws(WireError) {
        var reader = WireReader(Array(steps))
        while !reader.isAtEnd {
            let (rotation, bytes) = (
                try KeyRotation(from: &reader), try reader.readBytes(ClusterSecret.byteCount)
            )
            guard let secret = try? ClusterSecret(bytes: bytes), append(rotation, secret: secret) else {
                throw .malformed("a key rotation does not follow from the known root key")
            }
        }
    }
}
