import Support
import Synchronization

/// The chunks and groups that a receiver has, in a temporary file, with a table of bounded size that finds them by
/// the first bytes of their hashes. All methods block.
final class HeldChunks: Sendable {
    private struct Slot {
        var hash: UInt64 = 0
        /// The offset in the file times 2^20, plus the length. 0 in a free slot.
        var place: Int64 = 0
    }

    private struct State {
        var file: ScratchFile
        var slots = [Slot](repeating: Slot(), count: 1 << 12)
        var count = 0

        /// Returns the slot that has a hash, or else the free one where it belongs. Gives up in a long cluster.
        func index(of hash: UInt64, width: Int) -> Int? {
            let first = Int(hash >> UInt64(64 - slots.count.trailingZeroBitCount))
            return (first..<first + 128).lazy.map { [mask = slots.count - 1] in $0 & mask }.first {
                slots[$0].place == 0 || (slots[$0].hash ^ hash) >> UInt64(64 - 8 * width) == 0
            }
        }

        mutating func insert(_ slot: Slot) {
            guard let index = index(of: slot.hash, width: 8), slots[index].place == 0 else { return }
            slots[index] = slot
            count += 1
        }
    }

    /// The table takes at most 32 MiB.
    private static let slotLimit = 1 << 21
    private static let lengthBits: Int64 = 20

    private let state: Mutex<State>
    private let memory: MemoryGuard

    init(_ resources: DeltaResources) throws {
        state = Mutex(State(file: try ScratchFile(in: resources.space)))
        memory = resources.memory
    }

    var count: Int { state.withLock { $0.count } }

    /// Adds as much of a layer as can be read, so a truncated one is of use too.
    func add(_ layer: BaseLayer, isCancelled: () -> Bool) throws {
        guard let read = try? layer.reader(.v2, isOpaque: false) else { return }
        var scanner = InnerStreamScanner(
            windowSize: UnpackedLayer.windowSize, blobSize: layer.blob.size, memory)
        while let window = try scanner.next({ try? read() }) {
            if isCancelled() { throw CancellationError() }
            try memory.require(3 * window.size)
            var (expanded, packed, position) = ([UInt8](), [UInt8](), 0)
            expanded.reserveCapacity(window.size)
            for stream in window.streams {
                expanded += window.bytes[position..<stream.packed.lowerBound]
                expanded += stream.bytes
                // A sender leaves a stream compressed if it cannot reproduce it.
                packed +=
                    window.bytes[max(position, stream.packed.lowerBound - 1024)..<stream.packed.upperBound]
                position = stream.packed.upperBound
            }
            expanded += window.bytes[position...]
            try add(HeaderFilter.apply(to: expanded))
            try add(HeaderFilter.apply(to: packed))
        }
    }

    func add(_ bytes: [UInt8]) throws {
        // The last quarter of the full table is for groups, which cover far more.
        let (chunkLimit, groupLimit) = (Self.slotLimit * 6 / 10, Self.slotLimit * 8 / 10)
        guard !bytes.isEmpty, count < groupLimit else { return }
        let tree = ChunkTree(of: bytes[...])
        try state.withLock { state in
            let nodes = tree.groups.map(\.node) + (state.count < chunkLimit ? tree.chunks : [])
            while state.slots.count < min(Self.slotLimit, 2 * (state.count + nodes.count)) {
                try memory.require(2 * state.slots.count * MemoryLayout<Slot>.stride)
                let old = exchange(&state.slots, with: .init(repeating: Slot(), count: 2 * state.slots.count))
                state.count = 0
                for slot in old where slot.place != 0 { state.insert(slot) }
            }
            let offset = state.file.size
            try state.file.append(bytes)
            for node in nodes {
                let place = (offset + Int64(node.start)) << Self.lengthBits | Int64(node.range.count)
                state.insert(Slot(hash: node.hash, place: place))
            }
        }
    }

    /// Returns where each chunk or group is, or nil for those that are missing.
    /// - Parameter width: the number of leading bytes of each hash that are known, at least 3.
    func find(_ hashes: [UInt64], width: Int) -> [Range<Int64>?] {
        state.withLock { state in
            hashes.map { hash in
                guard let index = state.index(of: hash, width: width),
                    case let place = state.slots[index].place,
                    place != 0
                else { return nil }
                let start = place >> Self.lengthBits
                return start..<start + place & (1 << Self.lengthBits - 1)
            }
        }
    }

    /// Returns the bytes of the ranges, one after the other.
    func read(_ ranges: [Range<Int64>]) throws -> [UInt8] {
        var joined: [Range<Int64>] = []
        for range in ranges {
            if let last = joined.last, last.upperBound == range.lowerBound {
                joined[joined.count - 1] = last.lowerBound..<range.upperBound
            } else {
                joined.append(range)
            }
        }
        let file = state.withLock { $0.file.file }
        return try [UInt8](unsafeUninitializedCapacity: joined.reduce(0) { $0 + $1.count }) { bytes, count in
            for range in joined {
                let part = UnsafeMutableRawBufferPointer(bytes)[count..<count + range.count]
                try file.read(into: .init(rebasing: part), at: range.lowerBound)
                count += range.count
            }
        }
    }
}
