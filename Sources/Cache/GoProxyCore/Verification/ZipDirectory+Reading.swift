import ChunkStore
import GoModule
import PullThrough
import Support

/// Reads zip directories off the cooperative pool and within `MemoryBudget.parsing`.
extension ZipDirectory {
    /// The directory begins before the part of the zip that was loaded.
    private struct TailTooShort: Error {
        let offset: Int64
    }

    /// The maximum number of bytes loaded from the end of a stored zip. It is enough for the limits on
    /// entries and names.
    private static let tailLimit: Int64 = 64 << 20

    /// Passes the directory of a zip file, and a function that reads the file, to `body`.
    /// - Throws: `InvalidZip`, or any error from reading the file or from `body`.
    package static func reading<Value: Sendable>(
        _ zip: FileSlice, _ body: @escaping @Sendable (ZipDirectory, @escaping Read) throws -> Value
    ) async throws -> Value {
        let reservation = await MemoryBudget.parsing.reserve(forInputOf: zip.count)
        defer { reservation?.release() }
        return try await FileBytes.onThread {
            let read: Read = { offset, buffer in
                try FileBytes.readNow(zip.file, at: zip.range.lowerBound + offset, into: buffer)
            }
            return try body(try ZipDirectory(byteCount: zip.count, read: read), read)
        }
    }

    /// Passes the directory of a zip in the store to `body`. Only the end of the zip is loaded.
    /// - Throws: `InvalidZip`, or any error from reading the object.
    package static func reading<Value: Sendable>(
        _ object: StoredObject, _ body: @escaping @Sendable (ZipDirectory) -> Value
    ) async throws -> Value {
        let size = object.size
        var next = max(0, size - (128 << 10))
        while size - next <= tailLimit {
            let start = next
            let reservation = await MemoryBudget.parsing.reserve(forInputOf: size - start)
            defer { reservation?.release() }
            let tail = try await object.read(start..<size)
            do {
                return try await FileBytes.onThread {
                    let directory = try ZipDirectory(byteCount: size) { offset, buffer in
                        guard offset >= start else { throw TailTooShort(offset: offset) }
                        buffer.copyBytes(from: tail[Int(offset - start)...].prefix(buffer.count))
                    }
                    return body(directory)
                }
            } catch let short as TailTooShort {
                next = short.offset
            }
        }
        throw InvalidZip.unreadable("its central directory is larger than \(tailLimit >> 20) MiB")
    }
}
