import Support
import Synchronization

/// Assembles the parts of an unpacked layer from held chunks and from those that it requests, several parts at a time.
final class PartFetcher: Sendable {
    /// A chunk or a group: its place among the held ones, or nil if it is missing.
    private typealias Place = Range<Int64>?

    /// The assumed bytes of the headers of a request and its reply.
    private static let callCost = 500

    /// The number of parts that are known to exist, and whether those are all.
    let extent = Watched((count: 0, isComplete: false))
    private let variant: UInt32
    private let size: Int64
    private let width: Int
    private let resources: DeltaResources
    private let call: ChunkReceiver.Call
    private let indexing: Task<HeldChunks, any Error>
    /// `credit` is what finished parts have saved, plus the loss that is tolerated.
    private let account: Mutex<(transferred: Int64, calls: Int64, credit: Int64)>

    init(
        variant: UInt32, size: Int64, bases: [BaseLayer], width: Int, _ resources: DeltaResources,
        call: @escaping ChunkReceiver.Call
    ) {
        (self.variant, self.size, self.width) = (variant, size, width)
        (self.resources, self.call) = (resources, call)
        account = Mutex((0, 0, max(size / 50, 4096)))
        indexing = Task {
            try await resources.run { isCancelled in
                let held = try HeldChunks(resources)
                do {
                    for base in bases { try held.add(base, isCancelled: isCancelled) }
                } catch DeltaError.noSpace where held.count > 0 {
                    // The best bases come first.
                }
                return held
            }
        }
    }

    deinit { cancel() }

    func cancel() { indexing.cancel() }

    var transferred: Int64 { account.withLock { $0.transferred } }

    func fetch(_ part: Int) async throws -> [UInt8] {
        // Short hashes collide in fewer than one of 256 parts.
        for usesFullHashes in [false, true] {
            if let bytes = try await fetch(part, usesFullHashes: usesFullHashes) { return bytes }
        }
        throw DeltaError.failed("part \(part) of the layer does not have its checksum")
    }

    /// Returns nil if the result does not have its checksum.
    private func fetch(_ part: Int, usesFullHashes: Bool) async throws -> [UInt8]? {
        var spent = 0
        let groupWidth = usesFullHashes ? 8 : 5
        var reply = try await ask(.groups(width: groupWidth), part, &spent)
        let list = try PartList(width: groupWidth, from: &reply)
        guard part < list.partCount else { throw WireError.malformed("a list does not count its own part") }
        guard !list.isOpaque else { throw DeltaError.noSaving }
        extent.update {
            if !$0.isComplete, list.isComplete || list.partCount > $0.count {
                $0 = (list.partCount, list.isComplete)
            }
        }
        let held = try await heldChunks()
        let (groups, hits, heldCount) = try await resources.pool.run {
            (
                held.find(list.groups, width: groupWidth),
                held.find(list.samples, width: PartList.sampleWidth),
                held.count
            )
        }
        let lookups = groups.count { $0 == nil } * list.length / groups.count / ChunkTree.chunker.average
        let bits = Int.bitWidth - (heldCount * lookups).leadingZeroBitCount + 8
        let chunkWidth = usesFullHashes ? 8 : max(ChunkRequest.widths.lowerBound, (bits + 7) / 8)
        var split = SplitPlan.groups(
            of: list, held: groups.map { $0 != nil }, hits: hits.map { $0 != nil }, width: chunkWidth)
        var places = groups
        if split.contains(true) {
            let reply = try await ask(.chunks(width: chunkWidth, groups: split), part, &spent)
            places = try await resources.pool.run { [split] in
                try Self.places(of: groups, split: split, reply, width: chunkWidth, in: held)
            }
            if places.count > ChunkRequest.nodeLimit { (places, split) = (groups, split.map { _ in false }) }
        }
        let heldLength = places.reduce(0) { $0 + ($1?.count ?? 0) }
        guard heldLength <= list.length else { return nil }
        var missing: WireReader?
        if places.contains(nil) {
            let room = Int64(list.packedLength - spent) + account.withLock { $0.credit } / share(of: list)
            // What a part stands for is only an estimate, which must not end an exchange that saves much.
            let limit = min(ChunkSender.replyLimit, 4 * heldLength >= list.length ? .max : Int(max(0, room)))
            missing = try await ask(
                .bytes(limit: limit, split: split, missing: places.map { $0 == nil }), part, &spent)
        }
        account.withLock { [spent] in $0.credit += Int64(list.packedLength - spent) }
        return try await resources.pool.run { [self, places, missing] in
            try assemble(
                list, places, missing, from: held, isLast: list.isComplete && part + 1 == list.partCount)
        }
    }

    private func heldChunks() async throws -> HeldChunks {
        try await withTaskCancellationHandler {
            try await indexing.value
        } onCancel: {
            indexing.cancel()
        }
    }

    /// The number of parts that may draw on the credit at once.
    private func share(of list: PartList) -> Int64 {
        Int64(max(1, list.isComplete ? min(width, list.partCount) : width))
    }

    private static func places(
        of groups: [Place], split: [Bool], _ reply: WireReader, width: Int, in held: HeldChunks
    ) throws -> [Place] {
        var (reader, places) = (reply, [Place]())
        for (group, isSplit) in zip(groups, split) {
            if isSplit {
                let count = try reader.readCount(limit: ChunkTree.groupSizes.upperBound)
                places += held.find(try reader.readHashes(count, width: width), width: width)
            } else {
                places.append(group)
            }
            guard places.count <= PartList.chunkLimit else { throw DeltaError.tooLarge }
        }
        try reader.expectEnd()
        return places
    }

    /// Returns nil if the result does not have its checksum. Blocks.
    private func assemble(
        _ list: PartList, _ places: [Place], _ reply: WireReader?, from held: HeldChunks, isLast: Bool
    ) throws -> [UInt8]? {
        try resources.memory.require(4 * list.length)
        var (reader, layout) = (reply ?? WireReader([0]), PartLayout())
        for (index, place) in places.enumerated() where place != nil || index == 0 || places[index - 1] != nil
        {
            layout.append(try place?.count ?? reader.readCount(limit: list.length), isMissing: place == nil)
        }
        guard layout.runs.reduce(0, +) == list.length else { return nil }
        var rest = try held.read(places.compactMap(\.self))[...]
        let heldRuns = layout.ranges(missing: false).map { range in
            defer { rest = rest.dropFirst(range.count) }
            return rest.prefix(range.count)
        }
        // A wrong chunk in the dictionary can make the frame invalid.
        guard
            let missing = try? Zstd.read(
                from: &reader, limit: list.length, prefix: PartLayout.dictionary(heldRuns))
        else { return nil }
        var (bytes, new) = ([UInt8](), WireReader(missing))
        bytes.reserveCapacity(list.length)
        for (index, length) in layout.runs.enumerated() {
            bytes += index % 2 == 0 ? heldRuns[index / 2] : try new.readBytes(length)
        }
        guard DeltaHeader.checksum(of: bytes[...]) == list.checksum else { return nil }
        // Later parts may repeat these bytes. Without room for them, they cross again.
        do { if !isLast { try held.add(missing) } } catch DeltaError.noSpace, DeltaError.noMemory {}
        return bytes
    }

    /// Repeats a request until the holder has unpacked the part.
    private func ask(_ question: ChunkRequest.Question, _ part: Int, _ spent: inout Int) async throws
        -> WireReader
    {
        let request = ChunkRequest(variant: variant, part: part, question: question).encoded
        while true {
            try Task.checkCancellation()
            var reply = WireReader(try await call(request))
            let count = request.count + reply.remaining
            let total = account.withLock {
                ($0.transferred, $0.calls) = ($0.transferred + Int64(count), $0.calls + 1)
                return $0.transferred + $0.calls * Int64(Self.callCost)
            }
            // This bounds the work with a holder that overstates what its parts stand for.
            guard total <= size + size / 8 + 1 << 20 else { throw DeltaError.noSaving }
            switch ChunkRequest.Status(rawValue: try reply.read()) {
            case .answered:
                spent += count + Self.callCost
                return reply
            case .pending: continue
            case .aboveLimit: throw DeltaError.noSaving
            case nil: throw WireError.malformed("unknown status of a chunk reply")
            }
        }
    }
}
