import Support

/// The cluster addresses (`host:port`) of the pods of this node's Kubernetes installation, including its own.
package struct PodAddresses: Codable, Equatable, Sendable {
    package var current: Set<String> = []
    /// The addresses of known members whose pods no longer exist.
    var removed: Set<String> = []

    static func file(in files: ClusterDirectory) -> StateFile { StateFile(files.path + "/pods.json") }

    /// Returns nil if no valid list has been saved. Blocks.
    package static func read(from files: ClusterDirectory) -> PodAddresses? {
        try? file(in: files).read(Self.self)
    }
}
