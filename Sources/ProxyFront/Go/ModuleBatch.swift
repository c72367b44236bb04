import GoModule
import HTTPFront
import Support

/// Several small module files in one response from a parent (Sources/Gossip/wire-formats.md).
struct ModuleBatch: Codable, Sendable {
    struct File: Codable, Sendable {
        /// The path at which the parent serves the file, without the leading slash.
        let path: String
        let isPublic: Bool
        /// The bytes in Base64.
        let content: String

        /// An upper bound of the file's size in JSON.
        var encodedSize: Int { path.utf8.count + content.utf8.count + 64 }
    }

    static let contentType = "application/vnd.edgenode.module-batch.v1+json"
    /// The most files in a request. The response can add a checksum lookup for each.
    static let fileLimit = 16
    static let fileSizeLimit = 16 << 10
    /// A parent in the same cluster sends a larger response in parts, and would build it again for each.
    static let sizeLimit = 60 << 10
    private static let parameter = "batch="
    private static let cachedOnly = "cached=1"

    let files: [File]

    static func parse(_ bytes: [UInt8]) throws -> ModuleBatch {
        try JSONLimits(strings: ["content": 2 * fileSizeLimit]).decode(ModuleBatch.self, from: bytes)
    }

    /// Returns the path and query that request files. A node without batches responds with the first file alone.
    static func target(for resources: [GoResource], isCachedOnly: Bool) -> String {
        let paths = resources.map(\.path)
        let others = paths.dropFirst().joined(separator: ",")
        return "\(paths.first ?? "")?\(parameter)\(others)\(isCachedOnly ? "&" + cachedOnly : "")"
    }

    /// Returns the requests for the files of a batch, or nil if the request is not for one.
    static func requests(in batch: Request) -> [Request]? {
        guard let query = batch.query, batch.method == .get, query.hasPrefix(parameter) else { return nil }
        let fields = query.split(separator: "&")
        var request = batch
        request.query = nil
        request.wantsReuse = false
        if fields.contains(cachedOnly[...]) { request.headers["Disable-Module-Fetch"] = "true" }
        let others = fields[0].dropFirst(parameter.count).split(separator: ",").map { "/\($0)" }
        return ([batch.target] + others).map { target in
            request.target = target
            return request
        }
    }
}
