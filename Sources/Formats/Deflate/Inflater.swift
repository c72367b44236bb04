import CDeflate

/// Incrementally decompresses deflate streams (RFC 1951), one at a time.
///
/// It uses about 200 KiB. Supply input with `feed`, then call `next` until it needs more input or finishes.
package struct Inflater: ~Copyable, @unchecked Sendable {
    package enum Status {
        /// The current input may produce more output; call `next` again.
        case continues
        /// All input has been consumed.
        case needsInput
        /// The stream has ended, and the last `unused` input bytes are not part of it. `unused` may exceed
        /// the size of the last input if the stream ended within the eight bytes before it.
        case finished(unused: Int)
        case invalid
    }

    package static let outputByteCount = 128 << 10

    // Sendable: this noncopyable value is the only owner of both allocations.
    private let state: UnsafeMutablePointer<inflate_state>
    private let output: UnsafeMutableRawBufferPointer

    package init() {
        state = .allocate(capacity: 1)
        output = .allocate(byteCount: Self.outputByteCount, alignment: 64)
        // Sets every field that is read before it is written.
        isal_inflate_init(state)
    }

    deinit {
        state.deallocate()
        output.deallocate()
    }

    /// A snapshot of the decompressor, taken when all input so far has been decompressed, from which it can
    /// resume.
    package final class Location: @unchecked Sendable {
        // Sendable: never modified after initialization.
        fileprivate let state: UnsafeMutablePointer<inflate_state>
        fileprivate init(_ state: UnsafeMutablePointer<inflate_state>) {
            self.state = .allocate(capacity: 1)
            Inflater.copy(state, to: self.state)
        }
        deinit { state.deallocate() }
    }

    /// Returns a snapshot. Call it only when `next` needs more input.
    package func location() -> Location { Location(state) }
    mutating func goBack(to location: Location) { Self.copy(location.state, to: state) }

    /// Copies the whole C struct, including the fields that Swift does not import.
    private static func copy(
        _ state: UnsafeMutablePointer<inflate_state>, to other: UnsafeMutablePointer<inflate_state>
    ) {
        UnsafeMutableRawPointer(other).copyMemory(from: state, byteCount: MemoryLayout<inflate_state>.size)
    }

    /// Resets the decompressor for a new stream.
    package mutating func restart() { isal_inflate_reset(state) }

    /// Supplies the next input. The memory must stay valid until `next` needs more input.
    package mutating func feed(_ input: UnsafeRawBufferPointer) {
        precondition(input.count <= Int(UInt32.max), "input comes in pieces below 4 GiB")
        let start = input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        state.pointee.next_in = UnsafeMutablePointer(mutating: start)
        state.pointee.avail_in = UInt32(input.count)
    }

    /// Decompresses up to `outputByteCount` bytes. The output is valid until the next call.
    package mutating func next() -> (output: UnsafeRawBufferPointer, status: Status) {
        state.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        state.pointee.avail_out = UInt32(output.count)
        let before = state.pointee.avail_in
        let result = isal_inflate(state)
        let produced = output.count - Int(state.pointee.avail_out)
        let bytes = UnsafeRawBufferPointer(rebasing: output[..<produced])
        guard result == ISAL_DECOMP_OK else { return (bytes, .invalid) }
        if state.pointee.block_state == ISAL_BLOCK_FINISH {
            // Whole bytes that were read ahead into the bit buffer.
            let ahead = Int(state.pointee.read_in_length) / 8
            return (bytes, .finished(unused: Int(state.pointee.avail_in) + max(0, ahead)))
        }
        if state.pointee.avail_out == 0 { return (bytes, .continues) }
        if state.pointee.avail_in == 0 { return (bytes, .needsInput) }
        return (bytes, produced > 0 || state.pointee.avail_in < before ? .continues : .invalid)
    }

    /// Decompresses all of `input`, which may expand a thousandfold.
    package mutating func append(from input: UnsafeRawBufferPointer, to bytes: inout [UInt8]) -> Status {
        feed(input)
        while true {
            let (output, status) = next()
            bytes.append(contentsOf: output)
            guard case .continues = status else { return status }
        }
    }

    /// Decompresses a whole stream in one call.
    /// - Returns: The number of bytes produced, or nil if the stream is corrupt or does not fit in `output`.
    package static func unpack(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer)
        -> Int?
    {
        let state = UnsafeMutablePointer<inflate_state>.allocate(capacity: 1)
        defer { state.deallocate() }
        isal_inflate_init(state)
        state.pointee.next_in = UnsafeMutablePointer(
            mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self))
        state.pointee.avail_in = UInt32(input.count)
        state.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        state.pointee.avail_out = UInt32(output.count)
        guard isal_inflate_stateless(state) == ISAL_DECOMP_OK else { return nil }
        return output.count - Int(state.pointee.avail_out)
    }
}

/// The CRC-32 of zip and gzip files.
package enum CRC32 {
    package static func update(_ crc: UInt32, _ bytes: UnsafeRawBufferPointer) -> UInt32 {
        guard let start = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return crc }
        return crc32_gzip_refl(crc, start, UInt64(bytes.count))
    }
}
