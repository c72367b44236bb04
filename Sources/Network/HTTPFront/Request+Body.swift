import NIOCore

extension Request {
    /// Returns the whole body, whether it is streamed or not, or nil if it exceeds `limit` bytes. Call it at most once.
    package func readBody(upTo limit: Int) async throws(UploadFailure) -> [UInt8]? {
        var bytes = body.map { Array(buffer: $0) } ?? []
        while bytes.count <= limit, let part = try await upload?.next() {
            part.withUnsafeReadableBytes { bytes += $0 }
        }
        return bytes.count <= limit ? bytes : nil
    }
}
