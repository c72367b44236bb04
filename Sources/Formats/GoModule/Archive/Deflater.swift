import CDeflate

/// Compresses deflate streams (RFC 1951), one at a time. With the same library, the same input gives the same
/// output, however it is split.
struct Deflater: ~Copyable {
    // The library's default size for compression level 1.
    private static let workspace = 512 << 10
    private static let outputByteCount = 64 << 10

    private let state: UnsafeMutablePointer<isal_zstream>
    private let level: UnsafeMutablePointer<UInt8>
    private let output: UnsafeMutableBufferPointer<UInt8>

    init() {
        state = .allocate(capacity: 1)
        level = .allocate(capacity: Self.workspace)
        output = .allocate(capacity: Self.outputByteCount)
    }

    deinit {
        state.deallocate()
        level.deallocate()
        output.deallocate()
    }

    /// Prepares for a new stream.
    mutating func restart() {
        isal_deflate_init(state)
        state.pointee.level = 1
        state.pointee.level_buf = level
        state.pointee.level_buf_size = UInt32(Self.workspace)
    }

    /// Compresses the next bytes.
    /// - Parameter isLast: whether these bytes end the stream.
    mutating func pack(
        _ input: UnsafeRawBufferPointer, isLast: Bool, into emit: (UnsafeRawBufferPointer) throws -> Void
    ) rethrows {
        let start = input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        state.pointee.next_in = UnsafeMutablePointer(mutating: start)
        state.pointee.avail_in = UInt32(input.count)
        state.pointee.end_of_stream = isLast ? 1 : 0
        repeat {
            state.pointee.next_out = output.baseAddress
            state.pointee.avail_out = UInt32(output.count)
            let result = isal_deflate(state)
            precondition(result == COMP_OK, "the workspace is large enough, and nothing else can fail")
            let count = output.count - Int(state.pointee.avail_out)
            if count > 0 { try emit(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: output[..<count]))) }
        } while state.pointee.avail_out == 0
    }
}
