import Deflate
import Dispatch
import LayerDelta
import Support
import ZstdRebuild

/// The properties that hold for any bytes in a layer or in a delta. `Fuzz/Sources/FuzzDelta` links to this file.
enum DeltaCheck {
    /// The first byte of an input selects what the rest is.
    enum Kind: UInt8, CaseIterable {
        case delta, run, layer, zstdRun, chunkedLayer, chunkRequest, chunkReplies
    }

    struct Violation: Error {
        let description: String
    }

    static let base = (0..<600).flatMap { Array("line \($0 * $0 % 977) of the base\n".utf8) }
    private static let pool = Result { try BlockingPool(name: "delta-check", threads: 2) }

    private final class Reservation: ScratchReservation {
        private let hasSpace: Bool

        init(hasSpace: Bool) { self.hasSpace = hasSpace }

        func reserve(_ bytes: Int64) throws(DeltaError) { if !hasSpace { throw .noSpace } }
        func freeSpace(for bytes: Int64) -> Bool { false }
    }

    static func resources(hasSpace: Bool = true) throws -> DeltaResources {
        let space = ScratchSpace(directory: "/tmp") { Reservation(hasSpace: hasSpace) }
        return DeltaResources(pool: try pool.get(), threads: 2, space: space)
    }

    static func layers(_ blobs: [[UInt8]]) -> [BaseLayer] {
        blobs.map { BaseLayer(Digest(of: $0), blob: MemoryBlobSource($0)) }
    }

    static func delta(
        of target: [UInt8], from bases: [[UInt8]], effort: DeltaEncoder.Effort = .normal,
        format: DeltaFormat = .newest
    )
        async throws -> [UInt8]
    {
        var delta: [UInt8] = []
        try await DeltaEncoder(
            Digest(of: target), MemoryBlobSource(target), bases: layers(bases), effort: effort,
            format: format, resources()
        )
        .run { delta += $0.encoded }
        return delta
    }

    static func apply(_ delta: [UInt8], to bases: [[UInt8]]) async throws -> (target: Digest, bytes: [UInt8])
    {
        var reader = WireReader(delta)
        func frame() throws -> DeltaFrame {
            let (kind, length) = try DeltaFrame.parse(
                prefix: Array(try reader.readBytes(DeltaFrame.prefixCount)))
            return DeltaFrame(kind, Array(try reader.readBytes(length)))
        }
        let header = try DeltaHeader(frame())
        var (decoder, bytes) = (try DeltaDecoder(header, bases: layers(bases), resources()), [UInt8]())
        while let next = try await decoder.next(from: { _ in try frame() }) { bytes += next }
        return (header.target, bytes)
    }

    static func run(_ input: [UInt8]) async throws {
        guard let first = input.first else { return }
        let bytes = Array(input.dropFirst())
        switch Kind.allCases[Int(first) % Kind.allCases.count] {
        case .delta:
            guard let (target, layer) = try? await apply(bytes, to: [base]) else { return }
            guard Digest(target.algorithm, of: layer) == target else {
                throw Violation(description: "a wrong layer")
            }
        case .run:
            var (reader, rebuilder) = (WireReader(bytes), RunRebuilder())
            guard let run = try? DeflateRun(from: &reader),
                case let count = run.history + run.length + run.lookahead,
                count < 1 << 20
            else { return }
            let data = Array(repeatElement(base, count: count / base.count + 1).joined().prefix(count))
            data.withUnsafeBufferPointer { _ = try? rebuilder.rebuild(run, from: $0) }
        case .zstdRun:
            var (reader, rebuilder) = (WireReader(bytes), ZstdRebuilder())
            guard let run = try? ZstdRun(from: &reader) else { return }
            reader.rest.withUnsafeBytes { _ = try? rebuilder.rebuild(run, content: $0) }
        case .chunkedLayer: try await ChunkCheck.checkLayer(bytes)
        case .chunkRequest: try await ChunkCheck.checkRequest(bytes)
        case .chunkReplies: try await ChunkCheck.checkReplies(bytes)
        case .layer:
            // The layer is also a base, so that both ways of expanding it run.
            let bases = [base, bytes + [0]]
            guard try await apply(delta(of: bytes, from: bases), to: bases).bytes == bytes else {
                throw Violation(description: "the layer changed")
            }
        }
    }

    /// For libFuzzer, which calls synchronously.
    static func runAndWait(_ input: [UInt8]) {
        let done = DispatchSemaphore(value: 0)
        Task {
            do { try await run(input) } catch { fatalError("\(error)") }
            done.signal()
        }
        done.wait()
    }
}
