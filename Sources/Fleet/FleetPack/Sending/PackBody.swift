import HTTPFront
import NIOCore
import Support
import Synchronization

/// A frame whose body may still be in a file, so that a slow site takes no memory.
struct OutgoingFrame: Sendable {
    var frame: PackFrame
    var file: FileSlice?
}

/// Streams the frames of a pack as they become ready.
final class PackBody: BodyProducer {
    typealias Send = @Sendable ([OutgoingFrame]) async throws -> Void

    /// Without an entry for this long, the response ends, and the site waits with a long poll.
    private static let idleTimeout = Duration.seconds(10)
    /// Load balancers close requests that are silent for 30 or 60 s.
    private static let heartbeatInterval = Duration.seconds(25)

    private let queue: BoundedQueue<BodyPart>
    private let task: Task<Void, Never>
    private let onlyWaits: Bool
    private let isAtEnd = Atomic(false)

    init(onlyWaits: Bool, _ produce: @escaping @Sendable (@escaping Send) async throws -> Void) {
        let queue = BoundedQueue<BodyPart>()
        self.queue = queue
        self.onlyWaits = onlyWaits
        task = queue.start {
            try await produce { if !onlyWaits { try await queue.send(Self.parts(of: $0)) } }
            try await queue.send([Self.part(.end)])
        }
    }

    deinit { task.cancel() }

    func next() async throws -> BodyPart? {
        guard !isAtEnd.load(ordering: .relaxed) else { return nil }
        switch try await queue.receive(within: onlyWaits ? Self.heartbeatInterval : Self.idleTimeout) {
        case .element(let part): return part
        case .end: return nil
        case .timeout where onlyWaits: return Self.part(.heartbeat)
        case .timeout:
            isAtEnd.store(true, ordering: .relaxed)
            task.cancel()
            return Self.part(.pending)
        }
    }

    func cancelled() { task.cancel() }

    private static func part(_ frame: PackFrame) -> BodyPart { .bytes(ByteBuffer(bytes: frame.encoded())) }

    /// Joins what is in memory, because each part takes a packet.
    private static func parts(of frames: [OutgoingFrame]) -> [BodyPart] {
        var parts: [BodyPart] = []
        var bytes: [UInt8] = []
        for frame in frames {
            bytes += frame.frame.encoded(following: Int(frame.file?.count ?? 0))
            guard let file = frame.file else { continue }
            parts += [.bytes(ByteBuffer(bytes: bytes)), .file(file)]
            bytes = []
        }
        return parts + [.bytes(ByteBuffer(bytes: bytes))]
    }
}
