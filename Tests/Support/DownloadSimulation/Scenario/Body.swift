import Glibc
import NIOCore
import Support

/// Content that the upstream serves.
struct Body: Sendable, CustomStringConvertible {
    /// One state of the content. Different versions have different bytes at almost every offset.
    struct Version: Sendable {
        private static let pool: [UInt8] = {
            var random = SeededRandom(seed: 1)
            return (0..<1 << 20).map { _ in random.next() }.withUnsafeBytes { Array($0) }
        }()

        let bytes: [UInt8]
        let digest: Digest

        /// - Parameter size: at most 7 MiB.
        init(size: Int, _ random: inout SeededRandom) {
            let start = random.below(1 << 20)
            bytes = Array(Self.pool[start..<start + size])
            digest = Digest(of: bytes)
        }

        var size: Int64 { Int64(bytes.count) }

        func buffer(_ range: Range<Int64>) -> ByteBuffer {
            bytes.withUnsafeBytes {
                ByteBuffer(
                    bytes: UnsafeRawBufferPointer(rebasing: $0[Int(range.lowerBound)..<Int(range.upperBound)])
                )
            }
        }

        func contains(_ part: [UInt8], at offset: Int64) -> Bool {
            guard !part.isEmpty else { return true }
            guard offset + Int64(part.count) <= size else { return false }
            return bytes.withUnsafeBufferPointer { all in
                all.baseAddress.map { memcmp($0 + Int(offset), part, part.count) == 0 } ?? false
            }
        }
    }

    let name: ReferenceName
    /// The first version, and the one that a `Fault.Kind.change` replaces it with.
    var versions: [Version]
    /// Whether requests name the digest, as for a layer. Otherwise the body is like a module zip.
    var isDigestNamed: Bool
    /// Whether requests give the size, as in a pull whose manifest the node has served.
    var isSizeKnown = false
    /// Whether ranges are fetched without the rest of the body.
    var isLarge = false
    /// The nodes that have the first version at the start.
    var holders: [Int] = []

    var size: Int64 { versions[0].size }

    var description: String {
        let traits = [
            isDigestNamed ? "named by digest" : "without a digest", isSizeKnown ? "size known" : nil,
            isLarge ? "above the fill limit" : nil, "holders \(holders)",
        ]
        return "\(name): \(versions.map(\.size)) bytes, " + traits.compactMap(\.self).joined(separator: ", ")
    }
}
