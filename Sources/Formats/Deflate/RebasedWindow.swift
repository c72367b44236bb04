/// A window of uncompressed bytes in which positions are relative to its start.
struct RebasedWindow {
    let bytes: UnsafePointer<UInt8>
    /// The number of bytes in the window.
    let available: Int
    /// The length of the stream from the start of the window.
    let total: Int
    private let window: InputWindow

    /// Returns nil if the window is empty.
    init?(_ window: InputWindow) {
        guard let bytes = window.bytes.baseAddress else { return nil }
        self.bytes = bytes
        self.window = window
        available = window.bytes.count
        total = Int(clamping: window.total - window.start)
    }

    /// Returns the start of the encoder's 64 KiB sliding window at `position`.
    func base(at position: Int) -> Int {
        Int(SlidingBase.base(at: window.start + Int64(position), total: window.total) - window.start)
    }

    /// Returns the bytes of `range`, or nil if they have left the encoder's sliding window.
    func held(_ range: Range<Int>, base: Int) -> UnsafeBufferPointer<UInt8>? {
        range.lowerBound >= base
            ? UnsafeBufferPointer(start: bytes + range.lowerBound, count: range.count) : nil
    }
}
