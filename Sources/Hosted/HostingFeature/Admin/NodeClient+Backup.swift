import AsyncHTTPClient
import Backup
import FoundationEssentials
import HTTPFront
import NIOCore
import NodeRuntime
import Support

/// Backs up and restores through a running node (see `BackupResponder`).
extension NodeClient: BackupNode {
    package func contents() async throws -> (contents: NodeContents, lease: any BlobLease) {
        let body = try await send(.contents)
        return (try NodeContents(decoding: try await Self.message(of: body)), ConnectionLease(body))
    }

    package func reserve(_ digests: [Digest]) async throws -> any BlobLease {
        ConnectionLease(try await send(.reserve, .bytes(BackupResponder.encode(digests))))
    }

    package func read(_ digest: Digest) async throws -> any BodyProducer {
        try await send(.read, digest: digest)
    }

    package func missing(among digests: [Digest]) async throws -> [Digest] {
        try BackupResponder.digests(try await result(of: .missing, .bytes(BackupResponder.encode(digests))))
    }

    package func write(_ digest: Digest, from file: FileSlice) async throws {
        _ = try await result(
            of: .write, .stream(FileChunkSequence(file: file), length: .known(file.count)), digest)
    }

    package func merge(_ contents: NodeContents) async throws -> RestoreReport {
        try JSONCoding.decode(RestoreReport.self, from: await result(of: .merge, .bytes(contents.encoded())))
    }

    package func push(_ contents: NodeContents) async throws -> RestoreReport {
        try JSONCoding.decode(RestoreReport.self, from: await result(of: .push, .bytes(contents.encoded())))
    }

    private func send(
        _ call: BackupResponder.Call, _ body: HTTPClientRequest.Body? = nil, digest: Digest? = nil
    )
        async throws -> any BodyProducer
    {
        try await post(
            BackupResponder.Call.prefix + call.rawValue, body,
            headers: digest.map { [(BackupResponder.Call.digestHeader, "\($0)")] } ?? [])
    }

    private func result(
        of call: BackupResponder.Call, _ request: HTTPClientRequest.Body, _ digest: Digest? = nil
    )
        async throws -> [UInt8]
    {
        let body = try await send(call, request, digest: digest)
        let message = try await Self.message(of: body)
        // Reading to the end lets the next call reuse the connection.
        while try await body.next() != nil {}
        return message
    }

    private static func message(of body: any BodyProducer) async throws -> [UInt8] {
        var received = ByteBuffer()
        while case .bytes(var part)? = try await body.next() {
            received.writeBuffer(&part)
            guard let length = received.getInteger(at: 0, as: UInt64.self),
                received.readableBytes - 8 >= length
            else { continue }
            return Array(received.readableBytesView.dropFirst(8))
        }
        throw CommandFailure(.unavailable, "the node stopped before it finished responding; see its log")
    }
}

/// Keeps reading a response. Cancelling that closes the connection, which ends the node's lease.
private final class ConnectionLease: BlobLease {
    private let reading: Task<Void, any Error>

    init(_ body: any BodyProducer) {
        reading = Task { while try await body.next() != nil {} }
    }

    func release() { reading.cancel() }
}
