import ChunkStore
import HTTPFront
import NIOCore
import RegistryCore
import Support

/// An upload as one request sees it, whether its bytes are on this node or on a peer.
protocol BlobUpload: Sendable {
    var id: UploadID { get }
    /// The number of bytes received.
    var count: Int64 { get }

    /// Makes this request the only writer. It must precede `append` and `finish`.
    mutating func takeOver() async throws(RegistryError)
    /// Cancels the upload and throws unless this many more bytes fit into the quota and the store.
    mutating func expect(_ bytes: Int64) async throws(RegistryError)
    /// Appends bytes, which may stay in a buffer until `flush`.
    mutating func append(_ bytes: ByteBuffer) async throws(RegistryError)
    mutating func flush() async throws(RegistryError)
    /// Stores the blob durably in its repository, and ends the upload.
    mutating func finish(as digest: Digest) async throws(RegistryError)
    mutating func cancel() async throws(RegistryError)
}

extension RegistryError {
    static let unknownUpload = RegistryError(
        .notFound, .blobUploadUnknown, "the upload does not exist or has expired; restart the blob upload")
}
