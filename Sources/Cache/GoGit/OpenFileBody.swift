import NIOCore
import PullThrough
import Support
import Synchronization
import Upstream

/// A response body that is read from a range of a file.
final class OpenFileBody: UpstreamBody {
    private static let piece: Int64 = 256 << 10

    private let file: OpenFile
    private let left: Mutex<Range<Int64>>
    private let name: String

    init(_ file: OpenFile, _ range: Range<Int64>, name: String) {
        (self.file, self.name) = (file, name)
        left = Mutex(range)
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let part = left.withLock { left in
            let end = min(left.lowerBound + Self.piece, left.upperBound)
            defer { left = end..<left.upperBound }
            return left.lowerBound..<end
        }
        guard !part.isEmpty else { return nil }
        do { return ByteBuffer(bytes: try await FileBytes.read(FileSlice(file: file, range: part))) } catch {
            throw .unable(upstream: name, reason: "\(error)")
        }
    }

    func cancel() { left.withLock { $0 = $0.upperBound..<$0.upperBound } }
}
