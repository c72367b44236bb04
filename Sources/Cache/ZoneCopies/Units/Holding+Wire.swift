internal import GoModule
package import Support

extension Holding {
    private static let nameLimit = 2048
    fileprivate static let listLimit = 100_000

    /// Calls `body` for each holding of a list. Types of later releases, and bytes after the known fields, are ignored.
    package static func forEach(in bytes: [UInt8], _ body: (Holding) -> Void) throws(WireError) {
        var list = WireReader(bytes)
        while !list.isAtEnd {
            var reader = WireReader(try list.readBlock(limit: 16 << 20))
            if let holding = try Holding(from: &reader) { body(holding) }
        }
    }

    /// Appends the holding to a list.
    package func write(to list: inout WireWriter) {
        var writer = WireWriter()
        switch self {
        case .blob(let key):
            writer.write(UInt8(1))
            writer.write(key.rawValue)
        case .tag(let tag):
            writer.write(UInt8(2))
            writer.writeText(tag.repository)
            writer.writeText(tag.tag)
            writer.writeUse(tag.use)
            writer.write(tag.authority.rawValue)
            writer.writeTime(tag.learned)
            writer.writeTime(tag.checked)
            tag.target.write(to: &writer)
            writer.writeOptional(tag.previous)
        case .manifest(let manifest):
            writer.write(UInt8(3))
            writer.writeText(manifest.repository)
            manifest.digest.write(to: &writer)
            writer.writeUse(manifest.use)
            let flags = [manifest.isAttachment, manifest.wasTagged, manifest.isHosted]
            writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
            writer.writeText(manifest.platform ?? "")
            writer.writeOptional(manifest.configuration)
            writer.writeNumber(manifest.layers.count)
            for layer in manifest.layers { layer.write(to: &writer) }
            writer.writeNumber(manifest.entries.count)
            for entry in manifest.entries {
                entry.digest.write(to: &writer)
                writer.writeText(entry.platform ?? "")
                writer.writeOptional(entry.attested)
            }
            writer.writeSizes(manifest.sizes)
        case .module(let module):
            writer.write(UInt8(4))
            writer.writeText(module.name)
            writer.writeUse(module.use)
            writer.write(module.authority.rawValue)
            let flags = [module.hasZip, module.hasGoMod, module.hasInfo, module.hasLostZip]
            writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
            writer.writeSizes(module.sizes)
        case .record(let record):
            writer.write(UInt8(5))
            writer.write(record.module.rawValue)
            writer.writeText(record.database)
            writer.writeNumber(UInt64(clamping: record.number))
            writer.writeNumber(UInt64(clamping: record.treeSize))
        case .tile(let key, let width):
            writer.write(UInt8(6))
            writer.write(key.rawValue)
            writer.writeNumber(width)
        }
        list.writeBlock(writer.bytes)
    }

    private init?(from reader: inout WireReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .blob(PartKey(rawValue: try reader.read()))
        case 2: self = .tag(try Self.tag(from: &reader))
        case 3: self = .manifest(try Self.manifest(from: &reader))
        case 4:
            var module = Module(name: try Self.name(from: &reader), use: try reader.readUse())
            module.authority = Authority(rawValue: try reader.read()) ?? .unverified
            let flags: UInt8 = try reader.read()
            module.hasZip = flags & 1 != 0
            module.hasGoMod = flags & 2 != 0
            module.hasInfo = flags & 4 != 0
            module.hasLostZip = flags & 8 != 0
            module.sizes = try reader.readSizes()
            self = .module(module)
        case 5:
            let limit = UInt64(TreeHead.maximumSize)
            self = .record(
                Record(
                    module: PartKey(rawValue: try reader.read()), database: try Self.name(from: &reader),
                    number: Int64(try reader.readNumber(limit: limit)),
                    treeSize: Int64(try reader.readNumber(limit: limit))))
        case 6:
            self = .tile(PartKey(rawValue: try reader.read()), width: try reader.readCount(limit: 1 << 30))
        default: return nil
        }
    }

    private static func tag(from reader: inout WireReader) throws(WireError) -> Tag {
        let (repository, text) = (try name(from: &reader), try name(from: &reader))
        let use = try reader.readUse()
        let authority = Authority(rawValue: try reader.read()) ?? .unverified
        let (learned, checked) = (try reader.readTime(), try reader.readTime())
        var tag = Tag(repository: repository, tag: text, target: try Digest(from: &reader), use: use)
        tag.previous = try reader.readOptionalDigest()
        tag.authority = authority
        tag.learned = learned
        tag.checked = checked
        return tag
    }

    private static func manifest(from reader: inout WireReader) throws(WireError) -> Manifest {
        var manifest = Manifest(
            repository: try name(from: &reader), digest: try Digest(from: &reader), use: try reader.readUse())
        let flags: UInt8 = try reader.read()
        manifest.isAttachment = flags & 1 != 0
        manifest.wasTagged = flags & 2 != 0
        manifest.isHosted = flags & 4 != 0
        manifest.platform = try optionalName(from: &reader)
        manifest.configuration = try reader.readOptionalDigest()
        for _ in 0..<(try reader.readCount(limit: listLimit)) {
            manifest.layers.append(try Digest(from: &reader))
        }
        for _ in 0..<(try reader.readCount(limit: listLimit)) {
            manifest.entries.append(
                Manifest.Entry(
                    try Digest(from: &reader), platform: try optionalName(from: &reader),
                    attested: try reader.readOptionalDigest()))
        }
        manifest.sizes = try reader.readSizes()
        return manifest
    }

    /// Names are shown on terminals and in commands, so they consist of printable ASCII without spaces.
    private static func optionalName(from reader: inout WireReader) throws(WireError) -> String? {
        let text = try reader.readText(limit: nameLimit)
        guard text.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw .malformed("a name has an invalid character")
        }
        return text.isEmpty ? nil : text
    }

    private static func name(from reader: inout WireReader) throws(WireError) -> String {
        guard let name = try optionalName(from: &reader) else { throw .malformed("a name is empty") }
        return name
    }
}

/// Later times are rejected, so that differences of times cannot overflow.
private let timeLimit: Int64 = 1 << 47
/// A manifest can declare any size.
private let sizeLimit: Int64 = 1 << 40

extension WireWriter {
    mutating func writeTime(_ time: Int64) { writeNumber(UInt64(clamping: min(time, timeLimit))) }

    fileprivate mutating func writeSizes(_ sizes: [Int64]) {
        guard !sizes.isEmpty else { return }
        writeNumber(sizes.count)
        for size in sizes { writeNumber(UInt64(clamping: min(size, sizeLimit))) }
    }

    fileprivate mutating func writeUse(_ use: Holding.Use) {
        write(UInt8(use.isPrivate ? 1 : 0))
        writeTime(use.time ?? 0)
    }

    fileprivate mutating func writeOptional(_ digest: Digest?) {
        write(UInt8(digest == nil ? 0 : 1))
        digest?.write(to: &self)
    }
}

extension WireReader {
    mutating func readTime() throws(WireError) -> Int64 { Int64(try readNumber(limit: UInt64(timeLimit))) }

    fileprivate mutating func readSizes() throws(WireError) -> [Int64] {
        var sizes: [Int64] = []
        for _ in 0..<(isAtEnd ? 0 : try readCount(limit: Holding.listLimit + 2)) {
            sizes.append(Int64(try readNumber(limit: UInt64(sizeLimit))))
        }
        return sizes
    }

    fileprivate mutating func readUse() throws(WireError) -> Holding.Use {
        let isPrivate = try read(UInt8.self) & 1 != 0
        let time = try readTime()
        return Holding.Use(time: time == 0 ? nil : time, isPrivate: isPrivate)
    }

    fileprivate mutating func readOptionalDigest() throws(WireError) -> Digest? {
        try read(UInt8.self) == 0 ? nil : try Digest(from: &self)
    }
}
