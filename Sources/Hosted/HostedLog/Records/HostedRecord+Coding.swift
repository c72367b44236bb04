import Support

// The encoding of records in the log, in backups and between nodes (Sources/ChunkStore/store-format.md).

extension HostedGroup {
    package init(from reader: inout WireReader) throws(WireError) {
        let (kind, name) = (try reader.read(UInt8.self), try reader.readText(limit: HostedKey.nameLimit))
        switch kind {
        case 1: self = .repository(name)
        case 2: self = .module(name)
        default: throw .malformed("unknown kind of hosted content")
        }
    }

    package func write(to writer: inout WireWriter) {
        if case .repository = self { writer.write(UInt8(1)) } else { writer.write(UInt8(2)) }
        writer.writeText(description)
    }
}

extension HostedKey {
    static let nameLimit = 1024

    init(from reader: inout WireReader) throws(WireError) {
        let (kind, name) = (try reader.read(UInt8.self), try reader.readText(limit: Self.nameLimit))
        switch kind {
        case 1: self = .tag(repository: name, try reader.readText(limit: 128))
        case 2: self = .manifest(repository: name, try Digest(from: &reader))
        case 3:
            let digest = try Digest(from: &reader)
            let protection =
                digest == HostedProtection.encodedDigest ? HostedProtection(encodedName: name) : nil
            self = protection.map(HostedKey.protection) ?? .blob(repository: name, digest)
        case 4: self = .module(name)
        default: throw .malformed("unknown kind of hosted name")
        }
    }

    func write(to writer: inout WireWriter) {
        if case .protection(let protection) = self {
            return HostedKey.blob(repository: protection.encodedName, HostedProtection.encodedDigest).write(
                to: &writer)
        }
        let kind: UInt8 =
            switch self {
            case .tag: 1
            case .manifest: 2
            case .blob, .protection: 3
            case .module: 4
            }
        writer.write(kind)
        writer.writeText(group.description)
        switch self {
        case .tag(_, let tag): writer.writeText(tag)
        case .manifest(_, let digest), .blob(_, let digest): digest.write(to: &writer)
        case .module, .protection: break
        }
    }

    /// Whether a write of this presence and value makes sense for the key.
    fileprivate func admits(_ version: HostedVersion) -> Bool {
        switch (self, version.value) {
        case (.tag, .tag), (.manifest, .manifest), (.module, .module), (.blob, .empty), (.protection, .empty):
            true
        case (_, .empty): version.presence == .deleted
        default: false
        }
    }
}

extension HostedBlob {
    /// Sums of sizes cannot overflow below this limit.
    static let sizeLimit: UInt64 = 1 << 44

    package init(from reader: inout WireReader) throws(WireError) {
        self.init(try Digest(from: &reader), size: Int64(try reader.readNumber(limit: Self.sizeLimit)))
    }

    package func write(to writer: inout WireWriter) {
        digest.write(to: &writer)
        writer.writeNumber(min(UInt64(clamping: size), Self.sizeLimit))
    }
}

extension WireReader {
    /// Reads a count and that many elements, each of which takes at least one byte.
    mutating func readList<Element>(
        limit: Int = .max, _ element: (inout WireReader) throws(WireError) -> Element
    ) throws(WireError) -> [Element] {
        let count = try readCount(limit: min(limit, remaining))
        var list: [Element] = []
        list.reserveCapacity(min(count, 1024))
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }

    mutating func readFlag() throws(WireError) -> Bool { try read(UInt8.self) != 0 }

    mutating func readMilliseconds() throws(WireError) -> Int64 {
        Int64(try readNumber(limit: UInt64(HostedRecord.timeLimit)))
    }
}

extension WireWriter {
    mutating func writeFlag(_ flag: Bool) { write(UInt8(flag ? 1 : 0)) }

    mutating func writeMilliseconds(_ time: Int64) {
        writeNumber(UInt64(clamping: min(time, HostedRecord.timeLimit)))
    }
}

extension HostedValue {
    /// The longest media type: the limit of an HTTP header.
    private static let mediaTypeLimit = 64 << 10

    init(from reader: inout WireReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .empty
        case 1: self = .tag(try Digest(from: &reader))
        case 2:
            self = .manifest(
                ManifestRecord(
                    size: Int64(try reader.readNumber(limit: HostedBlob.sizeLimit)),
                    mediaType: try reader.readText(limit: Self.mediaTypeLimit),
                    subject: try reader.readFlag() ? try Digest(from: &reader) : nil,
                    blobs: try reader.readList(HostedBlob.init(from:)),
                    children: try reader.readList(Digest.init(from:))))
        case 3:
            self = .module(
                ModuleRecord(
                    info: try HostedBlob(from: &reader), mod: try HostedBlob(from: &reader),
                    zip: try HostedBlob(from: &reader), modSum: try reader.readText(limit: 100),
                    sum: try reader.readText(limit: 100)))
        default: throw .malformed("unknown kind of hosted value")
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .empty: writer.write(UInt8(0))
        case .tag(let digest):
            writer.write(UInt8(1))
            digest.write(to: &writer)
        case .manifest(let manifest):
            writer.write(UInt8(2))
            writer.writeNumber(UInt64(clamping: manifest.size))
            writer.writeText(String(manifest.mediaType.unicodeScalars.prefix(Self.mediaTypeLimit / 4)))
            writer.writeFlag(manifest.subject != nil)
            manifest.subject?.write(to: &writer)
            writer.writeNumber(manifest.blobs.count)
            for blob in manifest.blobs { blob.write(to: &writer) }
            writer.writeNumber(manifest.children.count)
            for child in manifest.children { child.write(to: &writer) }
        case .module(let module):
            writer.write(UInt8(3))
            for file in module.files { file.write(to: &writer) }
            writer.writeText(module.modSum)
            writer.writeText(module.sum)
        }
    }
}

extension WriteID {
    init(from reader: inout WireReader) throws(WireError) {
        self.init(writer: try reader.read(), counter: UInt64(try reader.readMilliseconds()))
    }

    func write(to output: inout WireWriter) {
        output.write(writer)
        output.writeNumber(counter)
    }
}

extension HostedVersion {
    init(from reader: inout WireReader) throws(WireError) {
        let id = try WriteID(from: &reader)
        guard let presence = Presence(rawValue: try reader.read()) else {
            throw .malformed("unknown state of a hosted name")
        }
        self.init(
            id: id, presence: presence, value: try HostedValue(from: &reader),
            time: try reader.readMilliseconds(),
            legacyTime: try reader.readMilliseconds(), witnesses: try reader.read())
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        id.write(to: &writer)
        writer.write(presence.rawValue)
        value.write(to: &writer)
        writer.writeMilliseconds(time)
        writer.writeMilliseconds(legacyTime)
        writer.write(witnesses)
        return writer.bytes
    }
}

extension HostedRecord {
    /// The maximum number of writers of one key.
    private static let writerLimit = 4096

    /// Decodes bytes that this process has encoded.
    init(uncheckedFrom reader: inout WireReader, writerLimit: Int = .max) throws(WireError) {
        self.init(try HostedKey(from: &reader))
        seen = try reader.readList(limit: writerLimit, WriteID.init(from:))
        versions = try reader.readList(limit: seen.count, HostedVersion.init(from:))
    }

    package init(from reader: inout WireReader) throws(WireError) {
        try self.init(uncheckedFrom: &reader, writerLimit: Self.writerLimit)
        guard zip(seen, seen.dropFirst()).allSatisfy({ $0.writer < $1.writer }),
            zip(versions, versions.dropFirst()).allSatisfy({ $0.id.writer < $1.id.writer }),
            versions.allSatisfy({ seen.contains($0.id) && key.admits($0) })
        else { throw .malformed("inconsistent record of a hosted name") }
    }

    package func write(to writer: inout WireWriter) {
        key.write(to: &writer)
        writer.writeNumber(seen.count)
        for id in seen { id.write(to: &writer) }
        writer.writeNumber(versions.count)
        for version in versions { writer.write(version.encoded) }
    }
}
