import ChunkStore
import Glibc
import LayerDelta
import Support

/// A delta on disk, which one task extends while others read it.
package final class DeltaFile: Sendable {
    struct State: Sendable {
        var size: Int64
        var isComplete: Bool
        /// Why the delta will not be completed.
        var failure: (any Error)?

        var hasEnded: Bool { isComplete || failure != nil }
    }

    package let file: OpenFile
    let state: Watched<State>
    let space: TemporarySpace
    private let io: BlockingPool

    /// Blocks.
    /// - Parameter io: the threads for reads and writes.
    init(path: String, flags: Int32, isComplete: Bool, space: TemporarySpace, io: BlockingPool)
        throws(DeltaError)
    {
        let descriptor = open(path, flags | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw DeltaError(errno, in: path) }
        (file, self.space, self.io) = (OpenFile(owning: descriptor), space, io)
        state = Watched(State(size: Int64(max(0, lseek(descriptor, 0, SEEK_END))), isComplete: isComplete))
    }

    package var size: Int64 { state.value.size }

    func append(_ bytes: [UInt8]) async throws {
        try await space.grow(by: Int64(bytes.count))
        do { try await write(bytes) } catch DeltaError.noSpace {
            guard await space.makeSpace(for: Int64(bytes.count)) else { throw DeltaError.noSpace }
            try await write(bytes)
        }
    }

    private func write(_ bytes: [UInt8]) async throws {
        // The size is updated even if the caller is canceled, so that it always matches the file.
        try await io.run { [self] in
            try bytes.withUnsafeBytes { try file.write($0, at: size) }
            state.update { $0.size += Int64(bytes.count) }
        }
    }

    func read(_ range: Range<Int64>) async throws -> [UInt8] {
        try await io.run { [file] in
            var bytes = [UInt8](repeating: 0, count: range.count)
            try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: range.lowerBound) }
            return bytes
        }
    }

    /// Waits until the file has `size` bytes.
    /// - Returns: false if it has fewer and `waits` is false.
    func reaches(_ size: Int64, waits: Bool) async throws -> Bool {
        let now = try await state.wait { !waits || $0.size >= size || $0.hasEnded }
        guard now.size < size, waits else { return now.size >= size }
        throw now.failure ?? WireError.truncated
    }
}

/// Reads the frames of a delta in order.
struct FrameReader {
    private let read: (Range<Int64>, _ waits: Bool) async throws -> [UInt8]?
    private var offset: Int64 = 0

    /// - Parameter read: returns nil if the bytes have not arrived and `waits` is false.
    init(_ read: @escaping (Range<Int64>, _ waits: Bool) async throws -> [UInt8]?) { self.read = read }

    mutating func next(waits: Bool) async throws -> DeltaFrame? {
        let start = offset + Int64(DeltaFrame.prefixCount)
        guard let prefix = try await read(offset..<start, waits) else { return nil }
        let (kind, length) = try DeltaFrame.parse(prefix: prefix)
        guard let payload = try await read(start..<start + Int64(length), waits) else { return nil }
        offset = start + Int64(length)
        return DeltaFrame(kind, payload)
    }

    /// Reads the first frame.
    /// - Throws: `DeltaError.wrongSubject` if the delta is for another blob.
    mutating func header(of target: Digest) async throws -> DeltaHeader {
        guard let header = try await next(waits: true).map(DeltaHeader.init), header.target == target else {
            throw DeltaError.wrongSubject
        }
        return header
    }
}
