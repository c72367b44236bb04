import LayerDelta
import OCI
import Support

/// The layers that a receiver has besides its likely bases, from which the sender may choose.
package struct BaseOffer: Hashable, Sendable {
    /// A layer, named by the start of its SHA-256 digest. The sender replies with whole digests.
    package struct Layer: Hashable, Sendable {
        package let repository: Repository
        package let prefix: UInt32
        /// Whether the layer is in the target's image or repository.
        package let isRelated: Bool

        package init(_ repository: Repository, prefix: UInt32, isRelated: Bool) {
            (self.repository, self.prefix, self.isRelated) = (repository, prefix, isRelated)
        }

        var hex: String { String(String(UInt64(prefix) | 1 << 32, radix: 16).dropFirst()) }
    }

    package static let limit = 128

    /// The more promising layers come first.
    package var layers: [Layer] = []
    /// Whether the receiver wants a delta even if none of the layers is of use.
    package var acceptsNone = false

    /// Runs of layers that differ only in their prefixes. None is empty.
    var groups: [[Layer]] {
        layers.reduce(into: []) { groups, layer in
            if let last = groups.last?.last, last.repository == layer.repository,
                last.isRelated == layer.isRelated
            {
                groups[groups.count - 1].append(layer)
            } else {
                groups.append([layer])
            }
        }
    }
}

extension BaseOffer {
    func write(to writer: inout WireWriter) {
        writer.write(UInt8(acceptsNone ? 1 : 0))
        writer.writeNumber(groups.count)
        for group in groups {
            writer.writeText(group[0].repository.description)
            writer.write(UInt8(group[0].isRelated ? 1 : 0))
            writer.writeNumber(group.count)
            for layer in group { writer.write(layer.prefix) }
        }
    }

    init(from reader: inout WireReader) throws(WireError) {
        acceptsNone = try reader.read(UInt8.self) == 1
        for _ in 0..<(try reader.readCount(limit: Self.limit)) {
            let (repository, isRelated) = (try Repository(from: &reader), try reader.read(UInt8.self) == 1)
            for _ in 0..<(try reader.readCount(limit: Self.limit - layers.count)) {
                layers.append(Layer(repository, prefix: try reader.read(), isRelated: isRelated))
            }
        }
    }
}
