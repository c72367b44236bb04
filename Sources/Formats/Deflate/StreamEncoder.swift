/// The encoders whose output can be reproduced bit for bit. They produce nearly all layers.
package enum StreamEncoder: Hashable, Sendable {
    /// Go's `compress/flate` of all releases before 1.27: docker, containerd, BuildKit, ko, kaniko, crane.
    case go(level: Int)
    /// zlib and the tools built on it: Java's image builders, Python, nginx.
    case zlib(level: Int)
    /// klauspost/compress, and Go's `compress/flate` from 1.27 on, which future releases of the Go-based
    /// tools will use.
    case klauspost(level: Int, KlauspostRelease)
    /// klauspost/pgzip: podman, buildah, skopeo.
    case pgzip(level: Int, KlauspostRelease)

    package enum KlauspostRelease: Hashable, Sendable, CaseIterable {
        /// 1.15.10 to 1.18.0.
        case old
        /// From 1.18.1 on.
        case new
    }

    /// Returns the encoders that are consistent with a gzip header, most likely first.
    package static func candidates(extraFlags: UInt8) -> [StreamEncoder] {
        switch extraFlags {
        case 4: [.go(level: 1), .klauspost(level: 1, .new), .pgzip(level: 1, .old), .pgzip(level: 1, .new)]
        case 2: [.go(level: 9), .klauspost(level: 9, .new), .zlib(level: 9)]
        default:
            [
                .go(level: 6), .pgzip(level: 5, .old), .zlib(level: 6), .klauspost(level: 6, .new),
                .pgzip(level: 5, .new),
            ] + [5, 4, 7, 8, 3, 2].map { .go(level: $0) } + [9, 5, 4, 7, 8].map { .zlib(level: $0) }
                + [.pgzip(level: 6, .old), .pgzip(level: 6, .new)]
                + [(5, .new), (5, .old), (6, .old), (7, .new), (8, .new)].map { .klauspost(level: $0, $1) }
        }
    }

    /// Returns the encoders that are consistent with a zlib header (RFC 1950).
    package static func candidates(zlibFlags: UInt8) -> [StreamEncoder] {
        switch zlibFlags >> 6 {
        case 0: [.go(level: 1), .klauspost(level: 1, .new)]
        case 1: [.zlib(level: 5), .zlib(level: 4)]
        case 2: [.zlib(level: 6), .go(level: 6), .klauspost(level: 6, .new)]
        default: [.zlib(level: 9), .go(level: 9), .klauspost(level: 9, .new)]
        }
    }

    /// The two bytes that identify the encoder and its level in a recipe.
    package var code: (UInt8, UInt8) {
        switch self {
        case .go(let level): (1, UInt8(level))
        case .zlib(let level): (2, UInt8(level))
        case .klauspost(let level, .new): (3, UInt8(level))
        case .klauspost(let level, .old): (4, UInt8(level))
        case .pgzip(let level, .new): (5, UInt8(level))
        case .pgzip(let level, .old): (6, UInt8(level))
        }
    }

    /// Returns nil for an unknown code.
    package init?(code: (UInt8, UInt8)) {
        let level = Int(code.1)
        switch (code.0, level) {
        case (1, 1...9): self = .go(level: level)
        case (2, 4...9): self = .zlib(level: level)
        case (3, 1), (3, 5...9): self = .klauspost(level: level, .new)
        case (4, 1), (4, 5...6): self = .klauspost(level: level, .old)
        case (5, 1), (5, 5...6): self = .pgzip(level: level, .new)
        case (6, 1), (6, 5...6): self = .pgzip(level: level, .old)
        default: return nil
        }
    }

    /// - Parameter isFirst: Whether this is the first pass, which compresses the whole stream to find its
    ///   checkpoints.
    package func encoder(isFirst: Bool) -> any ExactEncoder {
        let found: (any ExactEncoder)? =
            switch self {
            case .go(let level):
                GoChainEncoder(level: level) ?? GoGreedyEncoder(level: level, isFirst: isFirst)
            case .zlib(let level): ZlibEncoder(level: level)
            case .klauspost(let level, let release):
                StreamedEncoder(level: level, listsAll: release == .old, isFirst: isFirst)
                    ?? ChainedEncoder(level: level, listsAll: release == .old, isFirst: isFirst)
            case .pgzip(let level, let release): ParallelEncoder(level: level, listsAll: release == .old)
            }
        return found ?? GoFastEncoder(isFirst: isFirst)
    }

    /// Compresses `uncompressed` into a complete stream.
    package func stream(of uncompressed: [UInt8]) -> [UInt8] {
        uncompressed.withUnsafeBufferPointer { bytes in
            var mark = DeflateCheckpoint()
            let window = InputWindow(bytes: bytes, start: 0, total: Int64(bytes.count))
            // The window contains the whole input, so the encoder always reaches the end.
            return encoder(isFirst: true).encode(window, from: &mark, to: .max)?.bytes ?? []
        }
    }
}
