import NIOCore
import PullThrough
import Support

/// Reads a file in chunks, for use as a request body.
package struct FileChunkSequence: AsyncSequence, Sendable {
    package typealias Element = ByteBuffer

    package struct Iterator: AsyncIteratorProtocol {
        let file: FileSlice
        var offset: Int64 = 0

        package mutating func next() async throws -> ByteBuffer? {
            let end = Swift.min(offset + 1 << 18, file.count)
            guard offset < end else { return nil }
            let start = file.range.lowerBound
            defer { offset = end }
            return ByteBuffer(
                bytes: try await FileBytes.read(
                    FileSlice(file: file.file, range: start + offset..<start + end)))
        }
    }

    package let file: FileSlice

    package init(file: FileSlice) {
        self.file = file
    }

    package func makeAsyncIterator() -> Iterator { Iterator(file: file) }
}
