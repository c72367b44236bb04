import ChunkStore
import GoModule
import GoProxyCore
import Routing
import Upstream

/// Modules that other nodes host (docs/clusters.md).
package struct RemoteModules: Sendable {
    /// Modules hosted by a parent. They are private and requested only from the parents.
    let atParents: ModulePatterns
    package let parents: [UpstreamURL]
    /// Modules hosted by a node that does not serve them to this node.
    private let hashed: [HashedNames]

    package init(_ table: NameTable = NameTable(), parents: [UpstreamURL] = []) {
        atParents = ModulePatterns(table.modules)
        hashed = table.hashed.filter(\.hasModules)
        self.parents = parents
    }

    func isHashed(_ module: ModulePath) -> Bool { !hashed.isEmpty && hashed.contains { $0.contains(module) } }

    /// Removes files fetched from public proxies under paths that a parent now hosts, along with their pinned
    /// checksums. Hosted modules are always private, so a public file belongs to a different module.
    /// - Returns: the number of files removed.
    package static func removePublicFiles(
        of patterns: [ModulePattern], from store: ChunkStore
    ) async throws -> Int {
        var count = 0
        for pattern in patterns {
            let prefix = "go/" + String(decoding: pattern.pattern.beginning, as: UTF8.self)
            var last = "go/"
            while true {
                let page = try await store.references(prefix: prefix, after: last, limit: 1000)
                for file in page where file.access == .public && file.origin != .imported {
                    let path = file.name.text.dropFirst("go/".count).prefix { $0 != "@" }
                    guard pattern.pattern.matches(String(path)) else { continue }
                    _ = try await store.removeReference(try PinnedSums.name(of: file.name))
                    _ = try await store.removeReference(file.name)
                    count += 1
                }
                guard let end = page.last else { break }
                last = end.name.text
            }
        }
        return count
    }
}
