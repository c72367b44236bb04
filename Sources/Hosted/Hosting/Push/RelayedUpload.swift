import ChunkStore
import NIOCore
import OCI
import PullThrough
import RegistryCore
import Support

/// An upload that began on a peer. The peer stores the bytes and applies all limits.
struct RelayedUpload: BlobUpload {
    let id: UploadID
    private(set) var count: Int64
    private let repository: Repository
    private let owner: PeerName
    private let relay: UploadRelayClient
    private var writer = 0
    /// The bytes that have not been sent yet: less than one piece.
    private var buffer: [UInt8] = []

    /// - Returns: nil if no reachable peer has the upload.
    init?(finding text: String, in repository: Repository, through relay: UploadRelayClient) async {
        guard let id = UploadID(text, for: "\(repository)"),
            let found = await relay.owner(of: id, in: repository)
        else { return nil }
        (self.id, self.repository, self.relay) = (id, repository, relay)
        (owner, count) = (found.peer, found.count)
    }

    mutating func takeOver() async throws(RegistryError) { writer = try await send(.takeOver) }

    mutating func expect(_ bytes: Int64) async throws(RegistryError) { try await send(.expect(bytes: bytes)) }

    mutating func append(_ bytes: ByteBuffer) async throws(RegistryError) {
        var rest = bytes
        while rest.readableBytes > 0 {
            let length = min(rest.readableBytes, UploadRelayRequest.pieceSize - buffer.count)
            rest.withUnsafeReadableBytes { buffer.append(contentsOf: $0.prefix(length)) }
            rest.moveReaderIndex(forwardBy: length)
            if buffer.count == UploadRelayRequest.pieceSize { try await flush() }
        }
    }

    mutating func flush() async throws(RegistryError) {
        guard !buffer.isEmpty else { return }
        try await send(.append(writer: writer, offset: count, buffer[...]))
        buffer.removeAll(keepingCapacity: true)
    }

    mutating func finish(as digest: Digest) async throws(RegistryError) {
        try await send(.finish(writer: writer, digest))
    }

    mutating func cancel() async throws(RegistryError) { try await send(.cancel) }

    /// - Returns: the writer number in the reply.
    @discardableResult
    private mutating func send(_ step: UploadRelayRequest.Step) async throws(RegistryError) -> Int {
        switch await relay.send(step, of: id.description, in: repository, to: owner) {
        case .done(let count, let writer)?:
            self.count = count
            return writer
        case .refused(let error)?: throw error
        case .unknown?, .pending?: throw .unknownUpload
        case nil:
            throw RegistryError(
                .notFound, .blobUploadUnknown,
                "the node that has this upload is unreachable; restart the blob upload")
        }
    }
}
