import OCI
import Support

/// What a site lacks of a revision (Sources/Fleet/pack-format.md).
package struct PackRequest: Sendable, Equatable {
    /// What the site needs of one image.
    enum Need: UInt8, Sendable {
        case nothing
        /// The attachments, but only if the site lacks one of them.
        case newAttachments
        case attachments
        case manifestsAndAttachments
    }

    struct Images: Sendable, Equatable {
        var platforms: [Platform] = []
        /// One for each image of the list.
        var needs: [Need] = []
        /// The `Digest.abbreviation` of each attachment that the site has completely.
        var storedAttachments: Set<UInt64> = []
        /// False if a neighbor supplies the manifests and blobs of the attachments.
        var wantsAttachmentContent = true
    }

    /// The content that the site has and from which a delta may be computed.
    struct Offer: Sendable, Equatable {
        enum Base: Sendable, Equatable {
            case layer(image: Int, Digest)
            /// Another version of the target's module.
            case zip(version: String, Digest)
        }

        /// A layer that the sender may choose, named by the start of its digest.
        struct Candidate: Sendable, Equatable {
            var image: Int
            var prefix: UInt32
            var isRelated: Bool
        }

        var bases: [Base] = []
        var candidates: [Candidate] = []
        /// Whether the site wants a denser compression if no base is of use.
        var acceptsNone = false
    }

    /// A blob or a module file.
    struct File: Sendable, Equatable {
        enum Form: Sendable, Equatable {
            case whole
            /// The site has the bytes under another name, and needs to know that it may link them.
            case metadata
            case delta(Offer)
        }

        var resource: PackResource
        var form: Form
    }

    enum Items: Sendable, Equatable {
        case images(Images)
        case files([File])
    }

    package static let path = "/api/v1/fleet/pack"
    package static let byteLimit = 2 << 20
    static let itemLimit = 1000
    static let attachmentLimit = 20_000
    private static let version: UInt8 = 1

    package var rollout: String
    /// Identifies the list that the positions refer to.
    package var listID: UInt64
    var items: Items
    /// The newest format of deltas that the site applies.
    var deltaFormat: UInt8 = 1
    var isMetered = false
    /// Whether the response has no entries, and ends when all of them are ready.
    var onlyWaits = false

    /// Removes the items at some positions, so that the request asks for the rest.
    mutating func remove(_ finished: Set<Int>) {
        switch items {
        case .images(var images):
            images.needs = images.needs.enumerated().map { finished.contains($0) ? .nothing : $1 }
            items = .images(images)
        case .files(let files):
            items = .files(files.enumerated().filter { !finished.contains($0.offset) }.map(\.element))
        }
    }
}

extension Digest {
    var abbreviation: UInt64 { bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}

extension PackRequest {
    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write([Self.version, (onlyWaits ? 1 : 0) | (isMetered ? 2 : 0), deltaFormat])
        writer.writeText(rollout)
        writer.write(listID)
        switch items {
        case .images(let images):
            writer.write(UInt8(1))
            images.write(to: &writer)
        case .files(let files):
            writer.write(UInt8(2))
            writer.writeNumber(files.count)
            for file in files { file.write(to: &writer) }
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == Self.version else { throw .malformed("unknown version") }
        let flags = try reader.read(UInt8.self)
        onlyWaits = flags & 1 != 0
        isMetered = flags & 2 != 0
        deltaFormat = try reader.read()
        rollout = try reader.readText(limit: 63)
        listID = try reader.read()
        switch try reader.read(UInt8.self) {
        case 1: items = .images(try Images(from: &reader))
        case 2:
            var files: [File] = []
            for _ in 0..<(try reader.readCount(limit: Self.itemLimit)) {
                files.append(try File(from: &reader))
            }
            items = .files(files)
        default: throw .malformed("unknown kind of request")
        }
    }
}

extension PackRequest.Images {
    static let platformLimit = 64

    fileprivate func write(to writer: inout WireWriter) {
        writer.write(UInt8(wantsAttachmentContent ? 1 : 0))
        writer.writeNumber(platforms.count)
        for platform in platforms {
            for text in [platform.os, platform.architecture, platform.variant, platform.osVersion] {
                writer.writeText(text ?? "")
            }
        }
        writer.writeBlock(needs.map(\.rawValue))
        writer.writeNumber(storedAttachments.count)
        for attachment in storedAttachments.sorted() { writer.write(attachment) }
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        wantsAttachmentContent = try reader.read(UInt8.self) & 1 != 0
        for _ in 0..<(try reader.readCount(limit: Self.platformLimit)) {
            var platform = Platform(
                os: try reader.readText(limit: 64), architecture: try reader.readText(limit: 64))
            let variant = try reader.readText(limit: 64)
            let version = try reader.readText(limit: 64)
            platform.variant = variant.isEmpty ? nil : variant
            platform.osVersion = version.isEmpty ? nil : version
            platforms.append(platform)
        }
        needs = try reader.readBlock(limit: PackRequest.itemLimit).map {
            PackRequest.Need(rawValue: $0) ?? .nothing
        }
        for _ in 0..<(try reader.readCount(limit: PackRequest.attachmentLimit)) {
            storedAttachments.insert(try reader.read())
        }
    }
}

extension PackRequest.File {
    fileprivate func write(to writer: inout WireWriter) {
        resource.write(to: &writer)
        switch form {
        case .whole: writer.write(UInt8(1))
        case .metadata: writer.write(UInt8(2))
        case .delta(let offer):
            writer.write(UInt8(3))
            offer.write(to: &writer)
        }
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        resource = try PackResource(from: &reader)
        switch try reader.read(UInt8.self) {
        case 1: form = .whole
        case 2: form = .metadata
        case 3: form = .delta(try PackRequest.Offer(from: &reader))
        default: throw .malformed("unknown form of file")
        }
    }
}

extension PackRequest.Offer {
    fileprivate func write(to writer: inout WireWriter) {
        writer.write(UInt8(acceptsNone ? 1 : 0))
        writer.writeNumber(bases.count)
        for base in bases {
            switch base {
            case .layer(let image, let digest):
                writer.write(UInt8(1))
                writer.writeNumber(image)
                digest.write(to: &writer)
            case .zip(let version, let digest):
                writer.write(UInt8(2))
                writer.writeText(version)
                digest.write(to: &writer)
            }
        }
        writer.writeNumber(candidates.count)
        for candidate in candidates {
            writer.writeNumber(candidate.image)
            writer.write(candidate.prefix)
            writer.write(UInt8(candidate.isRelated ? 1 : 0))
        }
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        acceptsNone = try reader.read(UInt8.self) & 1 != 0
        for _ in 0..<(try reader.readCount(limit: 4)) {
            switch try reader.read(UInt8.self) {
            case 1: bases.append(.layer(image: try reader.readPosition(), try Digest(from: &reader)))
            case 2: bases.append(.zip(version: try reader.readText(limit: 256), try Digest(from: &reader)))
            default: throw .malformed("unknown kind of base")
            }
        }
        for _ in 0..<(try reader.readCount(limit: 128)) {
            candidates.append(
                Candidate(
                    image: try reader.readPosition(), prefix: try reader.read(),
                    isRelated: try reader.read(UInt8.self) & 1 != 0))
        }
    }
}
