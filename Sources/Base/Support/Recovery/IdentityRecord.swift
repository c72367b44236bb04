import struct FoundationEssentials.Data

/// The checksummed copy of a node's key, enrollment and learned names (Sources/Node/state-formats.md). It holds each
/// file whole, so it does not depend on their formats. All methods block.
package struct IdentityRecord: Sendable, Equatable {
    private struct Stored: Codable {
        var key: Data?
        var enrollment: Data?
        var names: Data?
        var member: Bool
    }

    package static let fileName = "identity.copy"

    package var key: [UInt8]?
    package var enrollment: [UInt8]?
    package var names: [UInt8]?
    /// Whether the node had the directory `cluster/`.
    package var isMember = false

    package init() {}

    /// An enrolled node's record is in `site/`, so that removing that directory leaves none of the site's secrets.
    package static func path(in dataDirectory: String, isEnrolled: Bool) -> String {
        dataDirectory + (isEnrolled ? "/site/" : "/") + fileName
    }

    /// The same holds for a client node and `client/`.
    package static func clientPath(in dataDirectory: String) -> String {
        dataDirectory + "/client/" + fileName
    }

    /// Returns nil if the data directory has no intact record.
    package static func read(in dataDirectory: String) -> IdentityRecord? {
        read(from: clientPath(in: dataDirectory))
            ?? read(from: path(in: dataDirectory, isEnrolled: true))
            ?? read(from: path(in: dataDirectory, isEnrolled: false))
    }

    package static func read(from path: String) -> IdentityRecord? {
        guard let bytes = ChecksummedFile(path: path).read(),
            let stored = try? JSONCoding.decode(Stored.self, from: bytes)
        else { return nil }
        var record = IdentityRecord()
        record.key = stored.key.map { Array($0) }
        record.enrollment = stored.enrollment.map { Array($0) }
        record.names = stored.names.map { Array($0) }
        record.isMember = stored.member
        return record
    }

    package func write(to path: String) throws {
        let stored = Stored(
            key: key.map { Data($0) }, enrollment: enrollment.map { Data($0) }, names: names.map { Data($0) },
            member: isMember)
        try ChecksummedFile(path: path).write(try JSONCoding.encode(stored))
    }
}
