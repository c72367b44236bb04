import ChunkStore
import HTTPFront
import Support
import Upstream

/// The length and digest of the first bytes of a body. A node that resumes a download sends it to its parent
/// to confirm that both have the same bytes while the digest of the whole body is unknown: the parent may
/// still be fetching the body, or may have restarted.
///
/// It is sent as the strong entity tag of an `If-Range` header. A server that does not recognize the tag
/// sends the whole body (RFC 9110, section 13.1.5).
package struct BodyPrefix: Sendable, Equatable {
    private static let prefix = "begins-"
    /// The number of bytes read and hashed at a time.
    private static let block = 1 << 20

    package let count: Int64
    package let digest: Digest

    /// Reads and hashes the first `count` bytes of a body.
    package init(_ count: Int64, read: (Range<Int64>) async throws -> [UInt8]) async throws {
        var hasher = DigestHasher(.sha256)
        for start in stride(from: 0, to: count, by: Self.block) {
            hasher.update(try await read(start..<min(start + Int64(Self.block), count)))
        }
        (self.count, digest) = (count, hasher.finalize())
    }

    /// Parses an entity tag. Returns nil if the tag is not a body prefix.
    package init?(tag: String) {
        let parts = tag.dropFirst().dropLast().dropFirst(Self.prefix.count).split(separator: "-")
        guard tag.hasPrefix("\"\(Self.prefix)"), tag.hasSuffix("\""), parts.count == 2,
            let count = Int64(parts[0]), count > 0, let digest = try? Digest(parsing: "sha256:\(parts[1])")
        else { return nil }
        (self.count, self.digest) = (count, digest)
    }

    /// Extracts the prefix from a request that resumes a body. Returns nil for any other request.
    package init?(of request: Request) {
        guard request.wantsParts, let tag = request.headers["If-Range"], let known = Self(tag: tag),
            request.headers["Range"].flatMap({ RangeRequest($0) })?.firstByte == known.count
        else { return nil }
        self = known
    }

    package var tag: String { "\"\(Self.prefix)\(count)-\(digest.hex)\"" }

    /// Returns whether a blob starts with this prefix.
    package func begins(_ object: StoredObject) async -> Bool {
        guard count < object.size else { return false }
        return (try? await Self(count) { try await object.read($0) }) == self
    }

    /// Returns whether an in-flight body starts with this prefix. Waits until enough of the body has arrived.
    package func begins(_ subscription: Download.Subscription) async -> Bool {
        let download = subscription.download
        download.handle(.wantsAll)
        while let ingest = download.state.withLock({ $0.relay == nil ? $0.ingest : nil }) {
            let contiguousEnd = ingest.contiguousEnd
            guard contiguousEnd < count else {
                return (try? await Self(count) { try await ingest.read($0) }) == self
            }
            guard let more = try? await ingest.available(contiguousEnd..<contiguousEnd + 1), !more.isEmpty
            else {
                return false
            }
        }
        return false
    }
}

extension Request {
    /// The request without its `If-Range` header, for use after the condition has been checked.
    package var unconditional: Request {
        var request = self
        request.headers["If-Range"] = nil
        return request
    }
}

extension Response {
    /// Marks the response as the continuation of the body that starts with `beginning`.
    package func goingOn(behind beginning: BodyPrefix) -> Response {
        if case .stream = body, status != .partialContent { return self }
        var response = self
        response.headers["ETag"] = beginning.tag
        return response
    }
}
