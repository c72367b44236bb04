import Support
import Synchronization

/// Finds the small objects that other content, or the node itself, needs. They leave only when nothing else can.
extension SQLiteConnection {
    /// The names of answers that can be fetched again.
    private static let cachedPrefixes = ["oci/", "oci-tags/", "oci-part/", "oci-former/", "go/", "missing/"]

    /// - Parameter time: small objects that have been used since then count as needed too.
    func isNeeded(_ row: BlobRow, orUsedSince time: Int64) throws(StoreError) -> Bool {
        guard row.location == .record else { return false }
        if row.used >= time { return true }
        // Thousands of names may share a "not found" blob.
        let names = try all("SELECT name FROM refs WHERE blob = ? LIMIT 16", .integer(row.id)) {
            $0.text(0) ?? ""
        }
        for name in names {
            if let user = Self.user(of: name) {
                if try first("SELECT 1 FROM refs WHERE name = ?", .text(user), read: { _ in true }) != nil {
                    return true
                }
            } else if !Self.cachedPrefixes.contains(where: name.hasPrefix) {
                return true
            }
        }
        return false
    }

    /// Returns the name of the module file that needs this one.
    private static func user(of name: String) -> String? {
        if name.hasPrefix("go/"), let suffix = [".mod", ".info"].first(where: name.hasSuffix) {
            return name.dropLast(suffix.count) + ".zip"
        }
        let parts = name.split(separator: "/", maxSplits: 3)
        guard parts.count == 4, parts[0] == "sumdb", parts[2] == "lookup" else { return nil }
        return "go/\(parts[3]).mod"
    }
}

extension Evictor {
    /// The time since which small objects stay for their own use. The manifest or go.mod of evicted content in use shows
    /// what the site lacks, and its eviction would free next to nothing, unless small objects fill much of the store.
    var sparesSmallObjectsSince: Int64 {
        let areFew = state.withLock { $0.policy.smallBytes } < blobWriter.space.used / 10
        return areFew ? environment.clock.milliseconds() - ValueRule.usePeriod : .max
    }
}
