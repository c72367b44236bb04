import Support

/// A per-thread cache of serialized responses, keyed by the bytes of the request. A frequent request is
/// parsed, looked up and serialized only once.
///
/// While the cache has plenty of room, it admits every lasting response. After that it admits only responses
/// to repeated requests, so that a scan evicts nothing. Responses that may change without the store's
/// knowledge are evicted at the next sweep. The others are evicted after a few seconds without use, so the
/// cache of an idle node is empty.
final class ResponseCache {
    /// The properties that make two requests identical.
    struct Key {
        let line: [UInt8]
        let lines: HeaderLines
        let isSecure: Bool
        let isLoopback: Bool
        /// Whether the request has been seen before.
        let isRepeated: Bool
        fileprivate let hash: UInt64
    }

    final class Answer {
        let key: Key
        /// The bytes as sent: the whole response, or only its head if the body is a file.
        private(set) var bytes: [UInt8]
        /// Whether the connection closes after the response.
        let closes: Bool
        /// The file body that follows the head.
        let file: FileSlice?
        let count: ResponseCount
        let reuse: any ResponseReuse
        /// The number of uses since they were last reported.
        var uses = 0
        /// Whether the response was added after the last sweep of its slot.
        fileprivate var isNew = true
        /// The offset of the `Date` line, or nil if the server did not generate it.
        private let datePlace: Int?
        private var second: Int64
        fileprivate let lasts: Bool

        /// - Parameter date: The `Date` line that `bytes` contain, and its time.
        init(
            _ key: Key, bytes: [UInt8], closes: Bool = false, date: LoopState.DateLine, _ file: FileSlice?,
            _ count: ResponseCount,
            _ reuse: any ResponseReuse
        ) {
            (self.key, self.bytes, self.closes, self.file) = (key, bytes, closes, file)
            (self.count, self.reuse) = (count, reuse)
            second = date.second
            datePlace = bytes.withUnsafeBytes { ByteSearch.line(date.bytes, in: $0) }
            lasts = reuse.isLasting && datePlace != nil
        }

        /// Updates the `Date` line in place.
        func renew(_ date: LoopState.DateLine) {
            guard date.second != second, let datePlace else { return }
            second = date.second
            bytes.replaceSubrange(datePlace..<datePlace + date.bytes.count, with: date.bytes)
        }

        fileprivate var cost: Int { bytes.count + key.line.count + 512 }

        fileprivate func countUses() {
            guard uses > 0 else { return }
            reuse.count(uses: uses)
            uses = 0
        }
    }

    enum Finding {
        /// The request is not cached, and its response should not be.
        case new
        /// The request is not cached, but its response should be.
        case wanted(Key)
        case answered(Answer)
    }

    private static let slots = 16_384
    /// The number of slots in which a given response may be stored.
    private static let choices = 4
    /// Each sweep covers one of this many parts of the table, reporting uses and evicting unused responses.
    private static let parts = 16

    /// The capacity in bytes.
    private let room: Int
    private var size = 0
    /// Whether a response was rejected for lack of space since the last eviction.
    private var isFull = false
    /// All three arrays are empty while the cache is idle.
    private var answers: [Answer?] = []
    private var hashes: [UInt64] = []
    private var seen: [UInt32] = []
    /// The slots of the responses that the next sweep evicts.
    private var passing: [Int] = []
    private var sweeps = 0
    /// Whether there has been a lookup since the last full round of sweeps.
    private var isAsked = false
    /// The request header lines of the most recently cached response. A new connection probably sends the
    /// same ones.
    private(set) var lines: HeaderLines?

    init(room: Int) { self.room = room }

    /// Whether the cache has no state for any request.
    var isEmpty: Bool { answers.isEmpty }

    private static func locations(_ hash: UInt64) -> Range<Int> {
        let first = Int(truncatingIfNeeded: hash) & (slots - choices)
        return first..<first + choices
    }

    /// - Parameter line: The raw request line.
    func find(
        _ line: UnsafeRawBufferPointer, _ lines: HeaderLines, isSecure: Bool, isLoopback: Bool
    ) -> Finding {
        if answers.isEmpty { begin() }
        isAsked = true
        let hash = ByteSearch.hash(line, seed: lines.hash)
        for index in Self.locations(hash) where hashes[index] == hash {
            guard let answer = answers[index], answer.key.isSecure == isSecure,
                answer.key.isLoopback == isLoopback, ByteSearch.equal(line, answer.key.line),
                answer.key.lines === lines || answer.key.lines.wire == lines.wire
            else { continue }
            return .answered(answer)
        }
        // Avoid preparing a response for caching if it would not fit.
        guard !isFull, freeSlot(for: hash) != nil else { return .new }
        let (slot, mark) = (Int(truncatingIfNeeded: hash) & (Self.slots - 1), UInt32(hash >> 32) | 1)
        let isRepeated = seen[slot] == mark
        seen[slot] = mark
        guard isRepeated || size < room / 2 else { return .new }
        return .wanted(
            Key(
                line: Array(line), lines: lines, isSecure: isSecure, isLoopback: isLoopback,
                isRepeated: isRepeated, hash: hash))
    }

    private func begin() {
        answers = Array(repeating: nil, count: Self.slots)
        hashes = Array(repeating: 0, count: Self.slots)
        seen = Array(repeating: 0, count: Self.slots)
    }

    /// Caches a response if there is room. Space is freed when sweeps evict unused responses.
    func keep(_ answer: Answer) {
        guard answer.lasts || answer.key.isRepeated, !answers.isEmpty,
            let slot = freeSlot(for: answer.key.hash)
        else { return }
        guard size + answer.cost <= room else {
            isFull = true
            return
        }
        size += answer.cost
        (answers[slot], hashes[slot]) = (answer, answer.key.hash)
        lines = answer.key.lines
        if !answer.lasts { passing.append(slot) }
    }

    private func freeSlot(for hash: UInt64) -> Int? { Self.locations(hash).first { hashes[$0] == 0 } }

    /// Removes a response that is no longer valid.
    func drop(_ answer: Answer) {
        for slot in Self.locations(answer.key.hash) where answers[slot] === answer { remove(at: slot) }
    }

    private func remove(at slot: Int) {
        guard let answer = answers[slot] else { return }
        (answers[slot], hashes[slot]) = (nil, 0)
        size -= answer.cost
        isFull = false
        answer.countUses()
    }

    /// Reports uses and evicts responses that may be stale or are unused.
    func sweep() {
        guard !answers.isEmpty else { return }
        for slot in passing where answers[slot]?.lasts == false { remove(at: slot) }
        passing.removeAll(keepingCapacity: true)
        let part = sweeps % Self.parts
        sweeps += 1
        for slot in part * Self.slots / Self.parts..<(part + 1) * Self.slots / Self.parts {
            guard let answer = answers[slot] else { continue }
            if answer.uses == 0, !answer.isNew { remove(at: slot) }
            answer.isNew = false
            answer.countUses()
        }
        guard sweeps % Self.parts == 0 else { return }
        if !isAsked { forget() }
        isAsked = false
    }

    /// Reports all uses and clears the cache.
    func forget() {
        let known = answers
        (answers, hashes, seen, passing, size, lines, isFull) = ([], [], [], [], 0, nil, false)
        for answer in known { answer?.countUses() }
    }
}
