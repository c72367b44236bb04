import ChunkStore
import GoModule
import StatusReport
import Support

/// Compares the cached module zips with the vulnerability database and with the cached version lists. It asks no upstream.
package final class ModuleScanner: Sendable {
    private let store: ChunkStore
    private let mirror: DatabaseMirror
    /// A scan reads the names of all modules, so clients take turns.
    private let lock = AsyncMutex()

    package init(_ store: ChunkStore, mirror: DatabaseMirror) { (self.store, self.mirror) = (store, mirror) }

    package func report(for viewer: StatusViewer) async throws -> ScanReport {
        try await lock.locked { @Sendable [self] in
            let database = mirror.database.value
            var report = ScanReport(databaseModified: database?.modified.ISO8601Format())
            let zips = try await store.references(prefix: "go/").compactMap { reference in
                ModuleFile(reference.name).flatMap {
                    $0.kind == .zip ? (module: $0.module, isPrivate: reference.access != .public) : nil
                }
            }
            for (path, versions) in Dictionary(grouping: zips, by: \.module.path).sorted(by: {
                $0.key.text < $1.key.text
            }) {
                let listed = try await listedVersions(of: path, for: viewer)
                var visible: [ModuleIdentity] = []
                for zip in versions where await viewer.sees(.module(path), isPrivate: zip.isPrivate) {
                    visible.append(zip.module)
                }
                let releases = (listed + visible.map(\.version)).filter { !$0.isPrerelease }
                report.scanned += visible.count
                for module in visible.sorted() {
                    let found = database?.vulnerabilities(of: module).map {
                        ScanReport.Vulnerability(
                            id: $0.advisory.id, summary: $0.advisory.summary, fixed: $0.fixed)
                    }
                    let latest = releases.filter {
                        module.version < $0 && (module.version.isIncompatible || !$0.isIncompatible)
                    }.max(by: <)
                    guard latest != nil || found?.isEmpty == false else { continue }
                    report.modules.append(
                        ScanReport.Module(
                            path: path.text, version: module.version.text, latest: latest?.text,
                            vulnerabilities: found))
                }
            }
            return report
        }
    }

    private func listedVersions(of path: ModulePath, for viewer: StatusViewer) async throws -> [ModuleVersion]
    {
        guard let list = try GoResource(.list(path)), let reference = try await store.reference(list.name),
            await viewer.sees(.module(path), isPrivate: reference.access != .public),
            let bytes = try? await store.object(reference.digest)?.wholeBytes(atMost: list.limit)
        else { return [] }
        return bytes.split(separator: 10).compactMap {
            try? ModuleVersion(String(decoding: $0.prefix { $0 > 32 }, as: UTF8.self))
        }
    }
}
