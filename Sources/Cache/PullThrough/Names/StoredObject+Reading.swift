import ChunkStore
import Support

extension StoredObject {
    /// Reads a range of the object, in any storage form. A file is read on a thread that may block.
    /// - Throws: `StoreError.incomplete` for a range beyond the end, or the disk's error.
    package func read(_ range: Range<Int64>) async throws -> [UInt8] {
        guard range.lowerBound >= 0, range.upperBound <= size else {
            throw StoreError.incomplete(present: size, size: size)
        }
        switch body {
        case .bytes(let bytes):
            return range.count == bytes.count
                ? bytes : Array(bytes[Int(range.lowerBound)..<Int(range.upperBound)])
        case .file(let file): return try await FileBytes.read(FileSlice(file: file, range: range))
        case .recipe(let reader): return try await reader.read(range)
        }
    }

    /// Reads all bytes of a small object.
    /// - Throws: `StoreError.lengthMismatch` if the object is larger than `limit`.
    package func wholeBytes(atMost limit: Int64) async throws -> [UInt8] {
        guard size <= limit else { throw StoreError.lengthMismatch(expected: limit, found: size) }
        return try await read(0..<size)
    }
}

extension StoredObject {
    /// Loads the object and parses it within `MemoryBudget.parsing`.
    /// - Throws: as `wholeBytes(atMost:)`.
    package func parsed<Value>(atMost limit: Int64, _ parse: ([UInt8]) async -> Value) async throws -> Value {
        let reservation = await MemoryBudget.parsing.reserve(forInputOf: size)
        defer { reservation?.release() }
        return await parse(try await wholeBytes(atMost: limit))
    }
}
