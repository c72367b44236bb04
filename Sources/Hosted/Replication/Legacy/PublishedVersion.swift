import GoModule
import HostedLog
import Support

/// A published module version, in the format that nodes without a hosted log exchange.
struct PublishedVersion: Sendable, Equatable {
    /// The maximum size of a peer's list, in bytes.
    static let listLimit = 64 << 20
    private static let version: UInt8 = 1
    static let deletedPrefix = "go-gone/"

    let module: ModuleIdentity
    /// The time of publication or removal, in milliseconds since 1970. It is 0 for a version that was only
    /// downloaded, because a download must not override a removal.
    var time: Int64
    /// The checksum of the contents, or nil if the version was removed.
    var sum: String?
    var files: [ModuleFile.Kind: HostedBlob] = [:]

    static func parse(_ bytes: [UInt8]) throws -> [Self] {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == version else { throw WireError.malformed("unsupported version") }
        var versions: [Self] = []
        for _ in 0..<(try reader.readCount(limit: listLimit)) {
            guard let module = ModuleIdentity(try reader.readText(limit: ReferenceName.maximumByteCount)[...])
            else { throw WireError.malformed("invalid module") }
            var entry = Self(module: module, time: try reader.readTime())
            let sum = try reader.readText(limit: 100)
            if !sum.isEmpty {
                entry.sum = sum
                for kind in ModuleFile.Kind.allCases {
                    let digest = try Digest(from: &reader)
                    entry.files[kind] = HostedBlob(digest, size: Int64(try reader.readNumber(limit: 1 << 40)))
                }
            }
            versions.append(entry)
        }
        try reader.expectEnd()
        return versions
    }

    static func encode(_ versions: some Sequence<Self>) -> [UInt8] {
        let whole = versions.filter { $0.sum == nil || $0.files.count == ModuleFile.Kind.allCases.count }
            .sorted { $0.module < $1.module }
        var writer = WireWriter(capacity: whole.count * 220)
        writer.write(version)
        writer.writeNumber(whole.count)
        for entry in whole {
            writer.writeText("\(entry.module)")
            writer.write(entry.time)
            writer.writeText(entry.sum ?? "")
            guard entry.sum != nil else { continue }
            for kind in ModuleFile.Kind.allCases {
                guard let file = entry.files[kind] else { continue }
                file.digest.write(to: &writer)
                writer.writeNumber(UInt64(file.size))
            }
        }
        return writer.bytes
    }
}

extension ModuleIdentity {
    /// Parses a text such as `corp.example/lib@v1.2.0`.
    package init?(_ text: Substring) {
        guard let at = text.lastIndex(of: "@"), let path = try? ModulePath(String(text[..<at])),
            let version = try? ModuleVersion(text[text.index(after: at)...])
        else { return nil }
        self.init(path: path, version: version)
    }
}
