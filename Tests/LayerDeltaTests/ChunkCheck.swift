import Deflate
import LayerDelta
import Support

/// The properties that hold for any bytes in a chunk exchange. `Fuzz/Sources/FuzzDelta` links to this file.
enum ChunkCheck {
    typealias Call = (request: [UInt8], reply: [UInt8])

    struct Exchange {
        var bytes: [UInt8] = []
        var calls: [Call] = []
        var error: (any Error)?

        var cost: Int { calls.reduce(0) { $0 + $1.request.count + $1.reply.count } }
    }

    static let base = (0..<4000).flatMap { Array("line \($0 * $0 % 7919) of the base\n".utf8) }
    static let target = Array(base[..<30_000] + "a change".utf8 + base[30_000...])
    private static let sender = Result { try sender(of: target) }

    static func sender(of blob: [UInt8], recipe: [UInt8]? = nil) throws -> ChunkSender {
        ChunkSender(Digest(of: blob), MemoryBlobSource(blob), recipe: recipe, try DeltaCheck.resources())
    }

    static func summary(of blob: [UInt8]) async throws -> ChunkSummary {
        let sketch = try await LayerSketch.of(DeltaCheck.layers([blob])[0], DeltaCheck.resources())
        return ChunkSummary(sketch: sketch, storeChunks: [1, 2, 3], size: Int64(blob.count))
    }

    static func receive(
        _ target: [UInt8], bases: [[UInt8]], width: Int = 3, call: @escaping ChunkReceiver.Call
    ) async throws -> Exchange {
        let calls = Watched<[Call]>([])
        var receiver = ChunkReceiver(
            Digest(of: target), size: Int64(target.count), summary: try await summary(of: []),
            bases: DeltaCheck.layers(bases), width: width, try DeltaCheck.resources()
        ) { request in
            let reply = try await call(request)
            calls.update { $0.append((request, reply)) }
            return reply
        }
        var exchange = Exchange()
        do { while let bytes = try await receiver.next() { exchange.bytes += bytes } } catch {
            exchange.error = error
        }
        exchange.calls = calls.value
        return exchange
    }

    static func exchange(_ target: [UInt8], bases: [[UInt8]], width: Int = 3) async throws -> Exchange {
        let sender = try sender(of: target)
        return try await receive(target, bases: bases, width: width) {
            try await sender.reply(to: $0, effort: .normal, within: .seconds(600))
        }
    }

    /// Answers a receiver with length-prefixed replies, in order.
    static func replay(_ replies: [UInt8], of target: [UInt8], base: [UInt8]) async throws -> Exchange {
        let reader = Watched(WireReader(replies))
        return try await receive(target, bases: [base], width: 1) { _ in
            try reader.update { reader in Result { Array(try reader.readBlock(limit: replies.count)) } }.get()
        }
    }

    static func checkLayer(_ bytes: [UInt8]) async throws {
        _ = try? HeaderFilter.restore(bytes, limit: 2 * bytes.count)
        guard try HeaderFilter.restore(HeaderFilter.apply(to: bytes), limit: bytes.count) == bytes else {
            throw DeltaCheck.Violation(description: "the filter is not reversible")
        }
        let exchange = try await exchange(bytes, bases: [bytes + [0]])
        guard exchange.error == nil ? exchange.bytes == bytes : exchange.error as? DeltaError == .noSaving
        else { throw DeltaCheck.Violation(description: "the layer changed: \(exchange.error as Any)") }
    }

    static func checkRequest(_ bytes: [UInt8]) async throws {
        if let summary = try? ChunkSummary(parsing: bytes), summary.encoded != bytes {
            throw DeltaCheck.Violation(description: "a summary changed")
        }
        let sender = try sender.get()
        try await sender.finished()
        // The variant depends on this machine's libzstd.
        let request = try await summary(of: []).encoded.prefix(4) + bytes.dropFirst(4)
        let reply = try? await sender.reply(to: Array(request), effort: .normal, within: .zero)
        guard reply?.count ?? 0 <= ChunkSender.replyLimit else {
            throw DeltaCheck.Violation(description: "a reply is too long")
        }
    }

    static func checkReplies(_ bytes: [UInt8]) async throws {
        let exchange = try await replay(bytes, of: target, base: base)
        guard exchange.error != nil || exchange.bytes == target else {
            throw DeltaCheck.Violation(description: "a wrong layer")
        }
    }
}
