import Deflate
import Support

/// Cuts the uncompressed bytes of a layer into windows, and decompresses the deflate streams in them: entries of zip
/// files, gzip files, and the debug sections of programs. It finds them by their headers, wherever they are.
///
/// Which streams it finds is part of the delta format, because both sides expand a base with it.
struct InnerStreamScanner: ~Copyable {
    struct Stream: Sendable {
        /// The compressed bytes in the window.
        let packed: Range<Int>
        let bytes: [UInt8]
        /// Identifies the compressed bytes. A collision only makes a delta larger.
        let fingerprint: UInt64
    }

    struct Window: Sendable {
        var bytes: [UInt8] = []
        var streams: [Stream] = []

        /// The number of bytes, including the contents of the streams.
        var size: Int { streams.reduce(bytes.count) { $0 + $1.bytes.count } }
    }

    private static let packedLimit = 16 << 20
    private static let expandedLimit = 36 << 20
    private static let shortestStream = 32
    /// The bytes after a signature that may belong to a header.
    private static let headerLimit = 4096
    /// The growth of a stream between two questions to the `MemoryGuard`.
    private static let memoryStep = 1 << 20

    var windowSize: Int
    /// The bytes that may still be decompressed. It also bounds the work on data that only looks like streams.
    private var budget: Int64
    private var buffer: [UInt8] = []
    private var isAtEnd = false
    private var inflater = Inflater()
    private let memory: MemoryGuard

    /// - Parameter blobSize: the compressed size of the layer.
    init(windowSize: Int, blobSize: Int64, _ memory: MemoryGuard) {
        self.windowSize = windowSize
        self.memory = memory
        budget = GzipSource.mostGrown(blobSize) / 4
    }

    /// Returns the next window, or nil at the end.
    /// - Parameter read: returns the next bytes of the layer, or nil at the end.
    mutating func next(_ read: () throws -> [UInt8]?) throws -> Window? {
        try fill(to: windowSize + Self.headerLimit, read)
        var (window, position, expanded) = (Window(), 0, 0)
        while case let end = min(buffer.count, windowSize - expanded), position < end {
            guard let (signature, start) = findHeader(in: position..<end) else {
                position = end
                break
            }
            guard let stream = try inflate(at: start, read) else {
                position = signature + 1
                continue
            }
            window.streams.append(stream)
            position = stream.packed.upperBound
            expanded += stream.bytes.count
        }
        guard position > 0 else { return nil }
        try memory.require(position + expanded)
        window.bytes = Array(buffer[..<position])
        buffer.removeFirst(position)
        return window
    }

    private mutating func fill(to count: Int, _ read: () throws -> [UInt8]?) throws {
        while buffer.count < count, !isAtEnd {
            if let bytes = try read() { buffer += bytes } else { isAtEnd = true }
        }
    }

    /// Returns the first header that begins in a range, and the start of its stream.
    private func findHeader(in range: Range<Int>) -> (signature: Int, start: Int)? {
        buffer.withUnsafeBytes { bytes in
            func number<Value: FixedWidthInteger & BitwiseCopyable>(_ offset: Int, _: Value.Type) -> Int {
                Int(
                    truncatingIfNeeded: bytes.loadUnaligned(fromByteOffset: offset, as: Value.self)
                        .littleEndian)
            }
            func isZlibHeader(_ offset: Int) -> Bool {
                bytes[offset] == 0x78 && [0x01, 0x5e, 0x9c, 0xda].contains(bytes[offset + 1])
            }
            var (at, candidatesEnd) = (range.lowerBound, 0)
            let end = min(range.upperBound, bytes.count - Self.shortestStream)
            while at < end {
                if at &+ 128 <= bytes.count, at >= candidatesEnd {
                    candidatesEnd = at &+ 64
                    guard Self.mayHaveHeader(bytes, in64BytesAt: at) else {
                        at = candidatesEnd
                        continue
                    }
                }
                let word = number(at, UInt32.self)
                if word == 0x0403_4b50, number(at + 8, UInt16.self) == 8 {
                    // A zip entry's local header.
                    return (at, at + 30 + number(at + 26, UInt16.self) + number(at + 28, UInt16.self))
                } else if word == 1, isZlibHeader(at + 24), number(at + 4, UInt32.self) == 0 {
                    // The compression header of an ELF64 section.
                    return (at, at + 26)
                } else if word == 0x4249_4c5a, isZlibHeader(at + 12) {
                    // "ZLIB", which begins the compressed sections of other executable formats.
                    return (at, at + 14)
                } else if word & 0xe0ff_ffff == 0x08_8b1f,
                    let header = GzipHeader(Array(bytes[at...].prefix(Self.headerLimit)))
                {
                    return (at, at + header.count)
                }
                at += 1
            }
            return nil
        }
    }

    /// Compares a few bytes of each kind of header with vector instructions. It reads 24 bytes further.
    @inline(__always)
    private static func mayHaveHeader(_ bytes: UnsafeRawBufferPointer, in64BytesAt start: Int) -> Bool {
        var found: UInt8 = 0
        for offset in 0..<64 {
            let at = start &+ offset
            let (first, second) = (bytes[at], bytes[at &+ 1])
            let zip: UInt8 = (first ^ 0x50) | (second ^ 0x4b)
            let elf: UInt8 = (first ^ 1) | second | (bytes[at &+ 24] ^ 0x78)
            let zlib: UInt8 = (first ^ 0x5a) | (second ^ 0x4c)
            let gzip: UInt8 = (first ^ 0x1f) | (second ^ 0x8b)
            found = max(found, ~min(min(zip, elf), min(zlib, gzip)))
        }
        return found == .max
    }

    private mutating func inflate(at start: Int, _ read: () throws -> [UInt8]?) throws -> Stream? {
        inflater.restart()
        var (bytes, offset, status) = ([UInt8](), start, Inflater.Status.needsInput)
        var granted = Self.memoryStep
        defer { budget -= Int64(bytes.count + offset - start) }
        while case .needsInput = status, offset - start < Self.packedLimit, budget > 0 {
            if case let size = bytes.count + offset - start, size >= granted {
                // A growing array is copied.
                try memory.require(size)
                granted = size + Self.memoryStep
            }
            try fill(to: offset + 4096, read)
            let input = offset..<max(offset, min(buffer.count, offset + 4096))
            guard !input.isEmpty else { return nil }
            offset = input.upperBound
            buffer[input].withUnsafeBytes { status = inflater.append(from: $0, to: &bytes) }
            guard bytes.count <= Self.expandedLimit else { return nil }
        }
        guard case .finished(let unused) = status, offset - unused - start >= Self.shortestStream else {
            return nil
        }
        offset -= unused
        let checksum = buffer[start..<offset].withUnsafeBytes { CRC32.update(0, $0) }
        return Stream(
            packed: start..<offset, bytes: bytes, fingerprint: UInt64(offset - start) << 32 | UInt64(checksum)
        )
    }
}
