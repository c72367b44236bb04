import Holds

/// The operations on a node's store that warming needs besides fetching.
package protocol PinStore: Sendable {
    /// Pins every reference whose name matches `pattern`, in which `*` matches any characters.
    func pin(_ pattern: String) async throws
    /// Removes an operator's pin and returns whether it existed.
    func unpin(_ pattern: String) async throws -> Bool
    /// Records that warming has made these pins.
    func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws
    func pins() async throws -> [String]
    /// Returns the digests and reference names in `contents` that are not in the store.
    func missing(_ contents: [String]) async throws -> [String]
}

extension PinStore {
    /// Returns the fetched files that did not fit in the store, or were evicted for later ones.
    package func missing(of files: [PrefetchPlan.File]) async throws -> [PrefetchPlan.File] {
        let contents = Set(try await missing(files.map(\.content)))
        return files.filter { contents.contains($0.content) }
    }
}
