import Glibc
import Synchronization

/// The node's traffic over the last 30 days in ten-minute steps, stored as a ring of records in a file.
///
/// A crash loses at most ten minutes. Torn records and records older than the ring are ignored. If the file
/// cannot be written, the history lasts only as long as the process.
package final class TrafficHistory: Sendable {
    /// The length of a step in seconds.
    package static let step: Int64 = 600
    package static let steps: Int64 = 30 * 24 * 6

    private struct State {
        /// The step number of each slot: the time since 1970 divided by the step length.
        var numbers = [Int64](repeating: -1, count: Int(TrafficHistory.steps))
        var samples = [TrafficSample](repeating: TrafficSample(), count: Int(TrafficHistory.steps))
        /// The counter values at the last update.
        var counted = TrafficSample()
        var current: Int64?
    }

    private let path: String?
    private let state: Mutex<State>

    /// Reads the file. Blocks, so do not call it on an event loop.
    package init(path: String?) {
        self.path = path
        var kept = State()
        for record in path.map(Self.records) ?? [] where record.number >= 0 {
            let slot = Int(record.number % Self.steps)
            (kept.numbers[slot], kept.samples[slot]) = (record.number, record.sample)
        }
        state = Mutex(kept)
    }

    // MARK: writing

    /// Adds the traffic since the last call. If a step has ended, writes it to the file, which blocks.
    /// - Parameters:
    ///   - counted: the totals since the process started.
    ///   - now: the time in seconds since 1970.
    package func add(_ counted: TrafficSample, now: Int64) {
        note(counted, now: now)
        let number = now / Self.step
        let over = state.withLock { state -> Int64? in
            defer { state.current = number }
            return state.current == number ? nil : state.current
        }
        if let over { write(over) }
    }

    /// Like `add`, but never writes to the file.
    package func note(_ counted: TrafficSample, now: Int64) {
        let number = now / Self.step
        state.withLock { state in
            let slot = Int(number % Self.steps)
            if state.numbers[slot] != number {
                (state.numbers[slot], state.samples[slot]) = (number, TrafficSample())
            }
            state.samples[slot].add(counted, since: state.counted)
            state.counted.rise(to: counted)
        }
    }

    /// Writes the current, unfinished step. Blocks.
    package func save() {
        if let current = state.withLock({ $0.current }) { write(current) }
    }

    private func write(_ number: Int64) {
        let slot = Int(number % Self.steps)
        let (kept, sample) = state.withLock { ($0.numbers[slot], $0.samples[slot]) }
        guard let path, kept == number else { return }
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard file >= 0 else { return }
        defer { close(file) }
        let bytes = Record(number: number, sample: sample).bytes
        _ = bytes.withUnsafeBytes { pwrite(file, $0.baseAddress, $0.count, off_t(slot * Record.size)) }
    }

    private static func records(in path: String) -> [Record] {
        let file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard file >= 0 else { return [] }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: Int(steps) * Record.size)
        let count = bytes.withUnsafeMutableBytes { pread(file, $0.baseAddress, $0.count, 0) }
        return stride(from: 0, to: max(0, count) - Record.size + 1, by: Record.size).compactMap {
            Record(bytes[$0..<$0 + Record.size])
        }
    }

    // MARK: reading

    /// Returns the last `count` spans of `seconds` each, oldest first. The last span ends now.
    package func spans(_ count: Int, of seconds: Int64, now: Int64) -> [TrafficSample] {
        let (end, length) = (now / Self.step, seconds / Self.step)
        return state.withLock { state in
            (0..<Int64(count)).map { index in
                let last = end - (Int64(count) - 1 - index) * length
                var sum = TrafficSample()
                for number in max(0, last - length + 1)...max(0, last) {
                    let slot = Int(number % Self.steps)
                    if state.numbers[slot] == number { sum.add(state.samples[slot]) }
                }
                return sum
            }
        }
    }

    /// Estimates the seconds until the store is full, at the growth rate of the last week.
    /// - Returns: nil if the store is not growing or the history covers less than six hours.
    package func secondsLeft(now: Int64) -> Int64? {
        let end = now / Self.step
        let known = state.withLock { state in
            (max(0, end - 7 * 144)...max(0, end)).compactMap { number -> (Int64, TrafficSample)? in
                let slot = Int(number % Self.steps)
                guard state.numbers[slot] == number else { return nil }
                return (number, state.samples[slot])
            }
        }
        guard let first = known.first, let last = known.last, last.0 - first.0 >= 36,
            last.1.stored > first.1.stored
        else { return nil }
        let growth = Double(last.1.stored - first.1.stored) / Double((last.0 - first.0) * Self.step)
        return Int64(min(Double(last.1.room) / growth, 1e12))
    }
}

/// The on-disk form of a step: eight 8-byte numbers, the last of which is a checksum of the others.
private struct Record {
    static let size = 64

    var number: Int64
    var sample: TrafficSample

    init(number: Int64, sample: TrafficSample) { (self.number, self.sample) = (number, sample) }

    init?(_ bytes: ArraySlice<UInt8>) {
        let words = bytes.withUnsafeBytes { bytes in
            (0..<8).map { UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self)) }
        }
        guard Self.proof(words.dropLast()) == words[7] else { return nil }
        (number, sample) = (Int64(clamping: words[0]), TrafficSample())
        (sample.served, sample.line, sample.answers) = (words[1], words[2], words[3])
        (sample.hits, sample.stored, sample.room) = (words[4], words[5], words[6])
    }

    var bytes: [UInt8] {
        let words = [
            UInt64(clamping: number), sample.served, sample.line, sample.answers, sample.hits, sample.stored,
            sample.room,
        ]
        return (words + [Self.proof(words[...])]).flatMap { word in
            withUnsafeBytes(of: word.littleEndian) { Array($0) }
        }
    }

    private static func proof(_ words: ArraySlice<UInt64>) -> UInt64 {
        words.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ $1 ^ $0 >> 32) &* 0x0000_0100_0000_01b3 }
    }
}
