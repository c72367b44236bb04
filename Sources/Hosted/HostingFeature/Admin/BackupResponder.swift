import Backup
import FoundationEssentials
import HTTPFront
import Hosting
import NIOCore
import NodeRuntime
import Prefetch
import ProxyFront
import PullThrough
import Selectors
import Support
import Synchronization

/// Serves the admin API calls of `edgenode backup` and `edgenode restore`, which `AdminResponder` has authenticated.
/// Requests and responses are binary, and unlimited in size. A lease lasts as long as its response's connection.
package struct BackupResponder: Sendable {
    enum Call: String, CaseIterable {
        case contents, reserve, read, missing, write, merge, push

        static let prefix = AdminProtocol.prefix + "backup/"
        /// The header with the digest of the blob to read or write.
        static let digestHeader = "Edgenode-Digest"
    }

    private let node: LocalBackupNode

    init(_ node: LocalBackupNode) { self.node = node }

    /// The calls by their paths.
    var streams: [String: AdminResponder.Stream] {
        var streams: [String: AdminResponder.Stream] = [:]
        for call in Call.allCases { streams[Call.prefix + call.rawValue] = { try await answer(call, $0) } }
        return streams
    }

    /// Performs a call, and returns the body of its response.
    private func answer(_ call: Call, _ request: Request) async throws -> any BodyProducer {
        func digest() throws -> Digest { try Digest(parsing: request.headers[Call.digestHeader] ?? "") }
        func next() async throws -> [UInt8]? { try await request.upload?.next().map { Array(buffer: $0) } }
        var body: [UInt8] = []
        while call != .write, let part = try await next() { body += part }
        switch call {
        case .contents:
            let (contents, lease) = try await node.contents()
            return MessageBody(try contents.encoded(), holding: lease)
        case .reserve: return MessageBody([], holding: try await node.reserve(try Self.digests(body)))
        case .read: return try await node.read(try digest())
        case .missing: return MessageBody(Self.encode(try await node.missing(among: try Self.digests(body))))
        case .write:
            let size = request.headers["Content-Length"].flatMap { Int64($0) } ?? 0
            do { try await node.write(try digest(), size: size, next: next) } catch {
                // The command reads the response only after it has sent its request.
                while try await next() != nil {}
                throw error
            }
            return MessageBody([])
        case .merge, .push:
            let contents = try NodeContents(decoding: body)
            let report = call == .merge ? try await node.merge(contents) : try await node.push(contents)
            return MessageBody(Array(try JSONEncoder().encode(report)))
        }
    }

    static func encode(_ digests: [Digest]) -> [UInt8] {
        var writer = WireWriter()
        for digest in digests { digest.write(to: &writer) }
        return writer.bytes
    }

    static func digests(_ bytes: [UInt8]) throws -> [Digest] {
        var (reader, digests) = (WireReader(bytes), [Digest]())
        while !reader.isAtEnd { digests.append(try Digest(from: &reader)) }
        return digests
    }
}

/// A message with its length in front. With a lease, zero bytes then follow until the client disconnects.
private final class MessageBody: BodyProducer {
    private let unsent: Mutex<ByteBuffer?>
    private let lease: (any BlobLease)?

    init(_ bytes: [UInt8], holding lease: (any BlobLease)? = nil) {
        var buffer = ByteBuffer(integer: UInt64(bytes.count))
        buffer.writeBytes(bytes)
        unsent = Mutex(buffer)
        self.lease = lease
    }

    func next() async throws -> BodyPart? {
        if let buffer = unsent.withLock({ $0.take() }) { return .bytes(buffer) }
        guard lease != nil else { return nil }
        // The server notices a closed connection only when it writes.
        try await Task.sleep(for: .milliseconds(250))
        return .bytes(ByteBuffer(bytes: [0]))
    }

    func cancelled() { lease?.release() }
}

extension LocalBackupNode {
    init(_ hosting: HostingService, pins: ManagedPins, audit: any AuditLog) {
        self.init(
            hosting.content, internalPins: { await pins.created.union(GoModuleResponder.ownPins) },
            audit: audit)
    }
}
