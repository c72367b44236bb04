package import Support

/// One fact about a node's store. A zone's images and modules are assembled from the holdings of its nodes
/// (Sources/Gossip/wire-formats.md, "Holdings"). Times are milliseconds since 1970 on that node's clock.
package enum Holding: Hashable, Sendable {
    /// A layer or configuration.
    case blob(PartKey)
    case tag(Tag)
    case manifest(Manifest)
    case module(Module)
    case record(Record)
    /// A tile of a checksum database, with its number of hashes.
    case tile(PartKey, width: Int)

    /// What every name that a client can request has.
    package struct Use: Hashable, Sendable {
        /// Nil if no client has requested the name.
        package var time: Int64?
        package var isPrivate: Bool

        package init(time: Int64?, isPrivate: Bool) {
            self.time = time
            self.isPrivate = isPrivate
        }

        mutating func merge(_ other: Use) {
            time = [time, other.time].compactMap(\.self).max()
            isPrivate = isPrivate || other.isPrivate
        }
    }

    /// What makes another node accept a name that it cannot check against a digest.
    package enum Authority: UInt8, Sendable {
        /// The node has it from a peer or an import. It counts if the node is trusted.
        case secondHand = 0
        /// The node's own upstream has answered. It also counts if another such node agrees.
        case firstHand = 1
        /// The zone hosts it, and every member has its record.
        case hosted = 2
        /// A checksum database has a record of it.
        case checksumDatabase = 3
        /// Nothing has verified it yet, so peers do not get it.
        case unverified = 4
    }

    package struct Tag: Hashable, Sendable {
        package var repository: String
        package var tag: String
        package var target: Digest
        /// The image that the node serves offline while `target` is incomplete.
        package var previous: Digest?
        package var authority = Authority.firstHand
        /// When the tag got its target, and when an upstream last confirmed it.
        package var learned: Int64 = 0
        package var checked: Int64 = 0
        package var use: Use

        package init(repository: String, tag: String, target: Digest, use: Use) {
            self.repository = repository
            self.tag = tag
            self.target = target
            self.use = use
        }
    }

    /// A manifest or index, with what it lists.
    package struct Manifest: Hashable, Sendable {
        package struct Entry: Hashable, Sendable {
            package var digest: Digest
            package var platform: String?
            /// For an attestation, the entry that it describes.
            package var attested: Digest?

            package init(_ digest: Digest, platform: String? = nil, attested: Digest? = nil) {
                self.digest = digest
                self.platform = platform
                self.attested = attested
            }
        }

        package var repository: String
        package var digest: Digest
        package var use: Use
        /// The platform in its configuration.
        package var platform: String?
        package var entries: [Entry] = []
        package var configuration: Digest?
        /// Without foreign layers.
        package var layers: [Digest] = []
        /// Whether it has a subject, as a signature does.
        package var isAttachment = false
        /// Whether a tag is known to have pointed at it.
        package var wasTagged = false
        package var isHosted = false
        /// Its own size, and then those of its configuration and layers. Empty from release 0.7.0.
        package var sizes: [Int64] = []

        package init(repository: String, digest: Digest, use: Use) {
            self.repository = repository
            self.digest = digest
            self.use = use
        }
    }

    /// The files of a module version.
    package struct Module: Hashable, Sendable {
        /// `path@version`
        package var name: String
        package var hasZip = false
        package var hasGoMod = false
        package var hasInfo = false
        /// Whether the node had the zip. Of most versions without one, clients need only the go.mod.
        package var hasLostZip = false
        /// The sizes of the `.zip`, the `.mod` and the `.info`. Empty from release 0.7.0.
        package var sizes: [Int64] = []
        package var authority = Authority.checksumDatabase
        package var use: Use

        package init(name: String, use: Use) {
            self.name = name
            self.use = use
        }
    }

    /// The record of a module version in a checksum database.
    package struct Record: Hashable, Sendable {
        /// The key of `path@version`.
        package var module: PartKey
        package var database: String
        package var number: Int64
        /// The size of the tree under which the node serves the record.
        package var treeSize: Int64

        package init(module: PartKey, database: String, number: Int64, treeSize: Int64) {
            self.module = module
            self.database = database
            self.number = number
            self.treeSize = treeSize
        }
    }
}
