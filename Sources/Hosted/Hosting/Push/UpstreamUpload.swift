import ChunkStore
import HTTPFront
import NIOCore
import OCI
import OCIClient
import RegistryCore
import Synchronization
import Upstream

/// Uploads one blob to an upstream registry, resuming an earlier upload if possible (OCI distribution
/// specification 1.1, "Pushing blobs").
struct UpstreamUpload {
    /// Counts the bytes of request bodies as the HTTP client reads them.
    private final class ByteCounter: Sendable {
        let count = Mutex<Int64>(0)
    }

    private static let resource = "blobs/uploads/"
    /// Blobs up to this size, in bytes, are uploaded with the request that completes the upload.
    private static let smallSize: Int64 = 1 << 20
    /// The maximum number of consecutive network failures when querying an upload's progress. Some registries
    /// never answer that query.
    private static let unansweredQueryLimit = 5
    /// The maximum number of immediate retries after refusals that another chunk size may avoid.
    private static let retryLimit = 8

    private let object: StoredObject
    private let writer: RepositoryWriter
    private let store: ChunkStore
    private let states: UploadStates
    private var state: UploadState
    /// The bytes that the current attempt has sent.
    private var sentBytes: Int64 = 0

    init(_ object: StoredObject, to writer: RepositoryWriter, store: ChunkStore, states: UploadStates) {
        (self.object, self.writer, self.store, self.states) = (object, writer, store, states)
        state = states[writer.repository, object.digest] ?? UploadState()
    }

    /// Reports a stall to `states` before it throws.
    mutating func run() async throws(ImagePush.Failure) {
        let (repository, digest) = (writer.repository, object.digest)
        let smallBody = try await readIfSmall()
        var retries = 0
        while true {
            sentBytes = 0
            do throws(UpstreamFailure) {
                try await attempt(smallBody)
                states[repository, digest] = nil
                return
            } catch {
                let mayRetry = await recover(from: error)
                let stall =
                    Task.isCancelled
                    ? nil : state.stalls.failed(afterSending: sentBytes, of: digest, size: object.size)
                retries += 1
                if mayRetry, stall == nil, retries <= Self.retryLimit { continue }
                states[repository, digest] = state
                if let stall { states.report(stall, in: repository) }
                throw writer.classify(error)
            }
        }
    }

    private func readIfSmall() async throws(ImagePush.Failure) -> [UInt8]? {
        guard object.size <= Self.smallSize else { return nil }
        do { return try await object.wholeBytes(atMost: Self.smallSize) } catch {
            throw .refused(
                RegistryError(
                    .notFound, .blobUnknown,
                    "failed to read \(object.digest) from this node's store: \(error)"))
        }
    }

    private mutating func attempt(_ smallBody: [UInt8]?) async throws(UpstreamFailure) {
        try await resume()
        if state.session == nil { try await begin() }
        // There is no session if the registry mounted the blob.
        guard var session = state.session else { return }
        defer { state.session = session }
        var body = UpstreamWriteRequest.Body.none
        if let smallBody, session.offset == 0 {
            body = .bytes(smallBody)
            count(object.size)
        } else {
            while session.offset < object.size { try await sendChunk(&session) }
        }
        let url = session.url
        let query = [url.query, "digest=\(object.digest)"].compactMap(\.self).joined(separator: "&")
        _ = try await writer.send(
            Self.resource, UpstreamWriteRequest(.put, contentType: MediaType.octets, body: body),
            at: UpstreamURL(origin: url.origin, path: url.path, query: query))
    }

    // MARK: sessions

    /// Opens a session, unless the registry mounts the blob from another of its repositories.
    private mutating func begin() async throws(UpstreamFailure) {
        let post = UpstreamWriteRequest(.post)
        if let source = await mountSource() {
            do throws(UpstreamFailure) {
                let metadata = try await writer.send(
                    Self.resource, post, query: "mount=\(object.digest)&from=\(source)", source: source)
                if metadata.status != 201 { try open(metadata) }
                return
            } catch {
                // Permission to push here does not imply permission to pull from the source.
                if case .unreachable = writer.classify(error), !error.isDenial { throw error }
            }
        }
        try open(try await writer.send(Self.resource, post))
    }

    private mutating func open(_ metadata: UpstreamMetadata) throws(UpstreamFailure) {
        state.session = UploadState.Session(url: try writer.uploadURL(in: metadata))
        if let minimum = metadata.minimumChunkLength { state.chunks.announce(minimum: minimum) }
    }

    /// Returns another repository of the registry that has the blob, as far as this node knows.
    private func mountSource() async -> RepositoryName? {
        let prefix = "\(Repository.prefix)\(writer.repository.registry)/"
        for link in (try? await store.references(to: object.digest)) ?? []
        where link.name.text.hasPrefix(prefix) {
            if let other = RepositoryKey(link.name.text)?.value, other != writer.repository {
                return other.name
            }
        }
        return nil
    }

    /// Asks the registry how much of the session it has, and drops the session if it cannot be resumed.
    private mutating func resume() async throws(UpstreamFailure) {
        guard var session = state.session else { return }
        let metadata: UpstreamMetadata
        do throws(UpstreamFailure) { metadata = try await query(session) } catch {
            // An outage says nothing about the upload.
            if error.isPushOutage, session.unansweredQueries < Self.unansweredQueryLimit {
                state.session?.unansweredQueries += 1
                throw error
            }
            state.session = nil
            guard session.wasInterrupted else { return }
            state.lostSessions += 1
            // Chunks do not survive at such a registry either, but a gateway may drop only long requests.
            if state.lostSessions > 1 {
                state.chunks.interrupted(length: session.pendingLength, wasDiscarded: true)
            }
            return
        }
        let offset = Self.byteCount(metadata.range) ?? 0
        guard offset <= object.size else { return await cancel() }
        if session.wasInterrupted {
            state.chunks.interrupted(length: session.pendingLength, wasDiscarded: offset <= session.offset)
        }
        // The chunks of a resumed session were counted when they were accepted.
        if offset > (session.isResumed ? session.offset : 0) { state.stalls.advanced(to: offset) }
        session.url = (try? writer.uploadURL(in: metadata)) ?? session.url
        (session.offset, session.pendingLength, session.unansweredQueries) = (offset, 0, 0)
        (session.isResumed, session.wasInterrupted) = (true, false)
        state.session = session
    }

    private func query(_ session: UploadState.Session) async throws(UpstreamFailure) -> UpstreamMetadata {
        try await writer.send(Self.resource, UpstreamWriteRequest(.get), at: session.url)
    }

    /// Drops the session. If the request fails, the registry expires the session by itself.
    private mutating func cancel() async {
        guard let session = state.session.take() else { return }
        _ = try? await writer.send(Self.resource, UpstreamWriteRequest(.delete), at: session.url)
    }

    /// Returns the byte count of a `0-<last>` range. One byte cannot be distinguished from none.
    private static func byteCount(_ range: String?) -> Int64? {
        guard let range, let dash = range.lastIndex(of: "-"),
            let last = Int64(range[range.index(after: dash)...]), last >= 0, last < .max
        else { return nil }
        return last == 0 ? 0 : last + 1
    }

    // MARK: chunks

    private mutating func sendChunk(_ session: inout UploadState.Session) async throws(UpstreamFailure) {
        let start = session.offset
        let end = state.chunks.size.map { min(object.size, start + $0) } ?? object.size
        let (isPartial, counter) = (end - start < object.size, ByteCounter())
        (session.pendingLength, session.isSplit) = (end - start, session.isSplit || isPartial)
        let change = UpstreamWriteRequest(
            .patch, contentType: MediaType.octets, contentRange: isPartial ? "\(start)-\(end - 1)" : nil,
            body: .parts(body(start..<end, counter), length: end - start))
        let metadata: UpstreamMetadata
        do throws(UpstreamFailure) {
            metadata = try await writer.send(Self.resource, change, at: session.url)
        } catch {
            let sent = counter.count.withLock { $0 }
            count(sent)
            session.wasInterrupted = sent > 0 && error.isPushOutage && !Task.isCancelled
            throw error
        }
        count(end - start)
        session.url = try writer.uploadURL(in: metadata)
        session.offset = Self.byteCount(metadata.range).map { $0 > start ? min($0, end) : end } ?? end
        (session.pendingLength, session.serverErrors) = (0, 0)
        state.chunks.accepted(length: end - start)
        // Until a session has survived a failure, the next one may destroy all of it.
        if session.isResumed { state.stalls.advanced(to: session.offset) }
    }

    private mutating func count(_ bytes: Int64) {
        sentBytes += bytes
        state.stalls.sent(bytes)
    }

    private func body(_ range: Range<Int64>, _ counter: ByteCounter) -> UpstreamRequestBody {
        UpstreamRequestBody { [object] in
            let next = Mutex(range.lowerBound)
            return {
                let start = next.withLock { $0 }
                guard start < range.upperBound else { return nil }
                let end = min(range.upperBound, start + 256 << 10)
                let bytes = try await object.read(start..<end)
                next.withLock { $0 = end }
                counter.count.withLock { $0 += end - start }
                return ByteBuffer(bytes: bytes)
            }
        }
    }

    // MARK: refusals

    /// Adapts the state to a failure.
    /// - Returns: whether an immediate retry may succeed.
    private mutating func recover(from failure: UpstreamFailure) async -> Bool {
        guard let session = state.session, let status = failure.status else { return false }
        // An interrupted request may have reached the registry after the last progress query.
        if status == 416, session.isResumed, let metadata = try? await query(session),
            Self.byteCount(metadata.range) ?? 0 != session.offset
        {
            return true
        }
        if status == 500 { state.session?.serverErrors += 1 }
        // Registries pass on their object store's refusal of small parts as an internal error.
        let mayConcernSize =
            session.isSplit
            ? [400, 405, 413, 416].contains(status) || status == 500 && session.serverErrors > 0
            : status == 413 || status != 404 && failure.isLostUpload
        if mayConcernSize,
            let remedy = state.chunks.refused(
                length: session.pendingLength, status: status, isSplit: session.isSplit)
        {
            if remedy == .restart { await cancel() }
            return true
        }
        guard case .refused = writer.classify(failure) else { return false }
        // The registry may have rejected only this session.
        state.session = nil
        return session.isResumed
    }
}
