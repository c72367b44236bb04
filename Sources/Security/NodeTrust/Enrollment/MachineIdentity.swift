import Support

/// Hashes that tell the copies of a disk image apart.
package struct MachineIdentity: Codable, Sendable, Equatable {
    package static let adapterLimit = 4

    package let system: UInt32
    package let adapters: [UInt32]

    /// - Parameter adapters: the permanent addresses of the network adapters.
    package init(id: [UInt8], adapters: [[UInt8]]) {
        func hash(_ bytes: [UInt8]) -> UInt32 {
            SHA256.hash(Array("edgenode-machine-v1\n".utf8) + id + bytes).prefix(4).reduce(0) {
                $0 << 8 | UInt32($1)
            }
        }
        (system, self.adapters) = (hash([]), Array(adapters.map(hash).sorted().prefix(Self.adapterLimit)))
    }

    package init(system: UInt32, adapters: [UInt32]) { (self.system, self.adapters) = (system, adapters) }

    /// Tolerates adapters that were added or removed.
    package func matches(_ other: MachineIdentity) -> Bool {
        system == other.system
            && (adapters.isEmpty || other.adapters.isEmpty
                || adapters.contains { other.adapters.contains($0) })
    }
}
