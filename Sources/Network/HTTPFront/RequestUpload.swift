import NIOCore

/// A request body that is streamed as it arrives. Only the unread part is kept in memory, at most half a
/// megabyte.
///
/// Until `admit` is called, the sender counts as unknown: the body is charged to the `InputBudget`, has a deadline and
/// may have `unadmittedLimit` bytes. If it fails one of these, the server's rejection replaces the response.
///
/// Read it to the end before responding. Otherwise the connection closes after the response, unless the rest
/// of the body has already arrived.
public final class RequestUpload: Sendable {
    /// How much of an admitted body the connection reads ahead.
    public enum Buffer: Sendable {
        /// Half a megabyte, which takes the least CPU time.
        case large
        /// No more than any connection may hold, so that the connection limits bound the memory of such uploads.
        case small
    }

    /// In bytes.
    package static let unadmittedLimit = 2 << 20

    private let connection: NIOLoopBound<any UploadSource>
    private let eventLoop: any EventLoop

    init(_ connection: any UploadSource, on eventLoop: any EventLoop) {
        (self.connection, self.eventLoop) = (NIOLoopBound(connection, eventLoop: eventLoop), eventLoop)
    }

    /// Lifts the limits for unknown senders. With a large buffer, call it only when the headers have shown that the
    /// sender may make this upload.
    public func admit(buffer: Buffer = .large) {
        eventLoop.execute { [connection] in connection.value.admit(self, buffer: buffer) }
    }

    /// Returns the next bytes, or nil at the end. Calls must not overlap.
    /// - Throws: `UploadFailure` if the rest of the body does not arrive.
    public func next() async throws(UploadFailure) -> ByteBuffer? {
        let (connection, eventLoop) = (connection, eventLoop)
        let part: Result<ByteBuffer?, UploadFailure> = await withCheckedContinuation { continuation in
            eventLoop.execute {
                connection.value.handOn { continuation.resume(returning: $0) }
            }
        }
        return try part.get()
    }
}

/// The connection that supplies a streamed request body.
protocol UploadSource: AnyObject {
    /// Passes the next part of the body to `reader`, immediately or when it arrives. Call it only on the
    /// connection's event loop.
    func handOn(to reader: @escaping UploadState.Reader)
    /// Lifts the limits for unknown senders if `upload` is still arriving. Call it only on the connection's event loop.
    func admit(_ upload: RequestUpload, buffer: RequestUpload.Buffer)
}

/// The reason why a streamed request body is incomplete.
public enum UploadFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// The client disconnected or closed its side before the end.
    case cutShort
    /// No data arrived within the timeout.
    case stalled
    case malformed(String)

    public var description: String {
        switch self {
        case .cutShort: "the client disconnected before the end of the request body"
        case .stalled: "timed out reading the request body"
        case .malformed(let what): what
        }
    }
}

/// The connection's state for a streamed request body.
struct UploadState {
    typealias Reader = (Result<ByteBuffer?, UploadFailure>) -> Void

    /// The reader that is waiting for the next part.
    var reader: Reader?
    /// Whether `100 Continue` is still to be sent. The client waits for it until the first read.
    var expectsContinue: Bool
    /// Whether the end of the body has been delivered to the reader.
    var hasEnded = false
    /// The error that ended the upload.
    var failure: UploadFailure?
    /// Set if the server has ended the upload of an unknown sender.
    var rejection: RequestRejection?

    init(expectsContinue: Bool) { self.expectsContinue = expectsContinue }

    /// Delivers `part` to the waiting reader, if any.
    mutating func give(_ part: Result<ByteBuffer?, UploadFailure>) {
        if case .failure(let error) = part { failure = failure ?? error }
        guard let waiting = reader.take() else { return }
        waiting(part)
    }
}
