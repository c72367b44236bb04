import GoModule
import LayerDelta
import OCI
import Support

/// The layers of an image that a node has cached.
package struct CachedImage: Hashable, Sendable {
    package struct Layer: Hashable, Sendable {
        let digest: Digest
        let size: Int64
        /// Whether the node has the layer and may use it as a base.
        let isStored: Bool
    }

    static let layerLimit = 128
    /// The most images that are considered as bases.
    static let limit = 32

    let repository: Repository
    /// When the node learned of the manifest, in seconds since 1970.
    let time: Int64
    let isPublic: Bool
    let layers: [Layer]
}

/// A request about deltas between cluster members (Sources/Gossip/wire-formats.md).
package enum PeerDeltaMessage: Hashable, Sendable {
    case delta(DeltaRequest, DeltaAction)
    /// Asks for the newest `CachedImage`s of a repository.
    case images(Repository)
    /// Asks for the newest `CachedImage`s of the other repositories of its registry.
    case otherImages(Repository)
    /// Asks a neighbor for the `SimilarBlob`s that it has. The summary is an encoded `ChunkSummary`.
    case similar(to: LayerName, size: Int64, includesPrivate: Bool, summary: [UInt8])
    /// Tells a neighbor that this node has a slow link, and may ask it for `similar` blobs.
    case slowLink

    /// The most bytes of a delta or a layer in one reply.
    static let readLimit: Int64 = 256 << 10

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .images(let repository):
            writer.write(UInt8(0))
            writer.writeText(repository.description)
        case .otherImages(let repository):
            writer.write(UInt8(16))
            writer.writeText(repository.description)
        case .slowLink: writer.write(UInt8(18))
        case .similar(let target, let size, let includesPrivate, let summary):
            writer.write([17, includesPrivate ? 1 : 0])
            target.write(to: &writer)
            writer.writeNumber(UInt64(size))
            writer.write(summary)
        case .delta(let request, let action):
            let (type, first, second): (UInt8, Int64, Int) =
                switch action {
                case .status(let after): (1, after, 0)
                case .bytes(let range): (2, range.lowerBound, range.count)
                case .layerBytes(let range): (3, range.lowerBound, range.count)
                case .padding(let count): (4, 0, count)
                case .summary: (5, 0, 0)
                case .chunks(_, let range): (6, range.lowerBound, range.count)
                }
            writer.write([type, request.effort.rawValue])
            writer.writeNumber(UInt64(first))
            writer.writeNumber(second)
            writer.writeNumber(request.bases.count)
            for layer in [request.target] + request.bases { layer.write(to: &writer) }
            // A node that knows only the first format ignores the rest.
            writer.write(request.format.rawValue)
            request.held.write(to: &writer)
            if case .chunks(let query, _) = action { writer.write(query) }
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        let type = try reader.read(UInt8.self)
        if type == 0 || type == 16 {
            let repository = try Repository(from: &reader)
            self = type == 0 ? .images(repository) : .otherImages(repository)
            return
        }
        if type == 18 {
            self = .slowLink
            return
        }
        if type == 17 {
            let includesPrivate = try reader.read(UInt8.self) == 1
            let target = try LayerName(from: &reader)
            let size = Int64(try reader.readNumber(limit: UInt64(DeltaHeader.sizeLimit)))
            self = .similar(
                to: target, size: size, includesPrivate: includesPrivate, summary: Array(reader.rest))
            return
        }
        guard let effort = DeltaEncoder.Effort(rawValue: try reader.read()) else {
            throw .malformed("unknown effort")
        }
        let first = Int64(try reader.readNumber(limit: 1 << 50))
        let second = try reader.readCount(limit: type == 4 ? DeltaAction.paddingLimit : Int(Self.readLimit))
        var layers: [LayerName] = []
        for _ in 0...(try reader.readCount(limit: DeltaFormat.newest.baseLimit)) {
            layers.append(try LayerName(from: &reader))
        }
        var request = DeltaRequest(target: layers[0], bases: Array(layers[1...]), effort: effort)
        if !reader.isAtEnd {
            request.format = DeltaFormat(atMost: Int64(try reader.read(UInt8.self)))
            request.held = try BaseOffer(from: &reader)
        }
        guard request.bases.count <= request.format.baseLimit else { throw .malformed("too many bases") }
        switch type {
        case 1: self = .delta(request, .status(after: first))
        case 2: self = .delta(request, .bytes(first..<first + Int64(second)))
        case 3: self = .delta(request, .layerBytes(first..<first + Int64(second)))
        case 4: self = .delta(request, .padding(second))
        case 5: self = .delta(request, .summary)
        case 6 where reader.rest.count <= ChunkSender.requestLimit:
            self = .delta(request, .chunks(Array(reader.rest), first..<first + Int64(second)))
        default: throw .malformed("unknown delta request")
        }
    }
}

extension [CachedImage] {
    package var encoded: [UInt8] { encoded(withRepositories: false) }

    func encoded(withRepositories: Bool) -> [UInt8] {
        var writer = WireWriter()
        for image in self {
            if withRepositories { writer.writeText(image.repository.description) }
            writer.writeNumber(UInt64(Swift.max(0, image.time)))
            writer.write(UInt8(image.isPublic ? 1 : 0))
            writer.writeNumber(image.layers.count)
            for layer in image.layers {
                layer.digest.write(to: &writer)
                writer.writeNumber(UInt64(layer.size))
                writer.write(UInt8(layer.isStored ? 1 : 0))
            }
        }
        return writer.bytes
    }

    /// - Parameter known: nil if each image begins with its repository.
    package init(parsing bytes: [UInt8], of known: Repository?) throws(WireError) {
        var reader = WireReader(bytes)
        self = []
        while !reader.isAtEnd, count < CachedImage.limit {
            let repository = if let known { known } else { try Repository(from: &reader) }
            let (time, isPublic) = (
                Int64(try reader.readNumber(limit: 1 << 50)), try reader.read(UInt8.self) == 1
            )
            var layers: [CachedImage.Layer] = []
            for _ in 0..<(try reader.readCount(limit: CachedImage.layerLimit)) {
                layers.append(
                    CachedImage.Layer(
                        digest: try Digest(from: &reader), size: Int64(try reader.readNumber(limit: 1 << 50)),
                        isStored: try reader.read(UInt8.self) == 1))
            }
            append(CachedImage(repository: repository, time: time, isPublic: isPublic, layers: layers))
        }
    }
}

extension LayerName {
    func write(to writer: inout WireWriter) {
        writer.writeText(repository?.description ?? reference.text)
        digest.write(to: &writer)
    }

    init(from reader: inout WireReader) throws(WireError) {
        let text = try reader.readText(limit: 1024)
        if let zip = (try? ReferenceName(text)).flatMap(ModuleFile.init(zip:)) {
            self.init(zip, try Digest(from: &reader))
        } else {
            self.init(try Repository(canonical: text), try Digest(from: &reader))
        }
    }
}

extension Repository {
    init(from reader: inout WireReader) throws(WireError) {
        try self.init(canonical: try reader.readText(limit: RepositoryName.maximumByteCount))
    }

    fileprivate init(canonical text: String) throws(WireError) {
        // `RepositoryKey` trusts the registry's name, so it needs a valid reference name.
        guard let name = try? ReferenceName("\(Repository.prefix)\(text)@"),
            let repository = RepositoryKey(name.text)?.value,
            repository.description == text
        else { throw .malformed("invalid repository name") }
        self = repository
    }
}
