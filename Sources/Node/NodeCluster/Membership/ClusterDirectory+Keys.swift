import Glibc
import Gossip
import NodeTrust
import Support

/// The files of rotated keys.
extension ClusterDirectory {
    private static let magic = Array("edgenode-rotations-v1\n".utf8)

    /// The rotations with their secrets. It exists only after the first one.
    var rotations: String { path + "/rotations" }
    /// The key of a rotation that may not have been saved yet.
    private var nextRootKey: String { rootKey + ".next" }

    /// - Parameter root: the cluster's first root.
    package func readKeyring(root: NodeID) throws(CommandFailure) -> ClusterKeyring {
        var keyring = ClusterKeyring(root: root, secret: try readSecret())
        guard access(rotations, F_OK) == 0 else { return keyring }
        let bytes = try PrivateFile.read(rotations, limit: 2 * CarriedMembers.byteLimit)
        do throws(WireError) {
            guard bytes.starts(with: Self.magic) else { throw .malformed("unknown format") }
            var reader = WireReader(bytes.dropFirst(Self.magic.count))
            try keyring.append(steps: try reader.readBlock(limit: 1 << 20))
            keyring.setCarriedMembers(try CarriedMembers(parsing: reader.rest))
        } catch { throw CommandFailure(.badData, "\(rotations) is corrupt: \(error)") }
        return keyring
    }

    /// Whether the cluster accepts the credentials of `LegacyClientAuthority`, as far as this node knows.
    package func acceptsLegacyClients() throws(CommandFailure) -> Bool {
        let revocations = ClientRevocations(try readRevocations())
        return !LegacyClientAuthority.accepted(secrets: [try readSecret()], revocations: revocations).isEmpty
    }

    package func write(_ keyring: ClusterKeyring) throws(CommandFailure) {
        guard keyring.generation > 0 else {
            unlink(rotations)
            return
        }
        var writer = WireWriter()
        writer.write(Self.magic)
        writer.writeBlock(keyring.steps)
        try PrivateFile.write(writer.bytes + (keyring.roots?.carried?.encoded ?? []), to: rotations)
    }

    /// A further line for a message about a missing root key. It is empty unless this node could move to a new cluster.
    package var lostRootKeyAdvice: String {
        guard isJoined, !isGenerated else { return "" }
        return
            "\nif the key is lost, run `sudo edgenode cluster init --replace` on one member, and the command that it "
            + "prints on the others; see \"A lost root key\" in docs/clusters.md"
    }

    /// Whether there is no file in the place of the root key. One that cannot be read is not lost.
    var isRootKeyAbsent: Bool {
        var status = stat()
        return lstat(rootKey, &status) != 0 && errno == ENOENT
    }

    /// Loads the root key, and completes its replacement if a rotation was interrupted.
    /// - Parameter current: the root that the key must be, if that is known.
    func loadRootKey(_ current: NodeID?) throws(CommandFailure) -> NodeKey {
        if let current, (try? NodeKeyFile.load(from: nextRootKey))?.id == current {
            rename(nextRootKey, rootKey)
        }
        let key: NodeKey
        do { key = try NodeKeyFile.load(from: rootKey) } catch {
            guard isRootKeyAbsent else {
                throw CommandFailure(
                    .noInput,
                    "cannot load the cluster's root key \(rootKey) (\(error)); give it the owner of the data directory and mode 600. "
                        + "If the file is damaged, replace it with a saved copy, or move it away if you have none"
                )
            }
            throw CommandFailure(
                .noInput,
                "cannot load the cluster's root key \(rootKey) (\(error)); copy it here temporarily from the machine where `edgenode cluster init` was run, or from where you keep it, and give it the owner of the data directory and mode 600"
                    + lostRootKeyAdvice
            )
        }
        guard current ?? key.id == key.id else {
            throw CommandFailure(
                .usage,
                "\(rootKey) is the root key of another cluster, or has been rotated; use the current one"
                    + lostRootKeyAdvice)
        }
        return key
    }

    func createNextRootKey() throws -> NodeKey {
        unlink(nextRootKey)
        return try NodeKeyFile.create(at: nextRootKey)
    }
}
