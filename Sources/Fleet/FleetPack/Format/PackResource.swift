import OCI
import Support

/// Something that a site could request from its parent. Images and files are named by their position in the revision's
/// list, so that each node uses its own names for them.
package enum PackResource: Hashable, Sendable {
    case manifest(image: Int, ManifestReference)
    case referrers(image: Int, Digest)
    case blob(image: Int, Digest)
    case moduleFile(Int)

    /// The image in whose repository the resource is.
    var image: Int? {
        switch self {
        case .manifest(let image, _), .referrers(let image, _), .blob(let image, _): image
        case .moduleFile: nil
        }
    }

    /// The path below the repository.
    var registryPath: String? {
        switch self {
        case .manifest(_, let reference): "manifests/\(reference)"
        case .referrers(_, let digest): "referrers/\(digest)"
        case .blob(_, let digest): "blobs/\(digest)"
        case .moduleFile: nil
        }
    }

    /// The digest that the resource's bytes must have.
    var digest: Digest? {
        switch self {
        case .manifest(_, .digest(let digest)), .blob(_, let digest): digest
        default: nil
        }
    }
}

extension PackResource {
    func write(to writer: inout WireWriter) {
        func write(_ kind: UInt8, _ position: Int) {
            writer.write(kind)
            writer.writeNumber(position)
        }
        switch self {
        case .manifest(let image, .digest(let digest)):
            write(1, image)
            digest.write(to: &writer)
        case .manifest(let image, .tag(let tag)):
            write(2, image)
            writer.writeText(tag.text)
        case .referrers(let image, let digest):
            write(3, image)
            digest.write(to: &writer)
        case .blob(let image, let digest):
            write(4, image)
            digest.write(to: &writer)
        case .moduleFile(let file): write(5, file)
        }
    }

    init(from reader: inout WireReader) throws(WireError) {
        let kind = try reader.read(UInt8.self)
        let position = try reader.readPosition()
        switch kind {
        case 1: self = .manifest(image: position, .digest(try Digest(from: &reader)))
        case 2:
            let text = try reader.readText(limit: 128)
            guard let tag = try? Tag(text) else { throw .malformed("invalid tag") }
            self = .manifest(image: position, .tag(tag))
        case 3: self = .referrers(image: position, try Digest(from: &reader))
        case 4: self = .blob(image: position, try Digest(from: &reader))
        case 5: self = .moduleFile(position)
        default: throw .malformed("unknown kind of resource")
        }
    }
}

extension WireReader {
    /// Reads a position in a list. The caller checks that the list has it.
    mutating func readPosition() throws(WireError) -> Int { Int(try readNumber(limit: 1 << 20)) }
}
