internal import ChunkStore
internal import CopyPlacement
internal import Support

/// A use travels as an age and a count, so the members' clocks need not agree. The present is at time 0.
extension ContentUse {
    private static let ageLimit: UInt64 = 1 << 42
    private static let countScale = 16.0

    init(from reader: inout WireReader) throws(WireError) {
        let age = try reader.readNumber(limit: Self.ageLimit)
        self.init(last: -Int64(age), count: Double(try reader.readNumber(limit: 1 << 16)) / Self.countScale)
    }

    func write(to writer: inout WireWriter) {
        writer.writeNumber(min(UInt64(clamping: -last), Self.ageLimit))
        writer.writeNumber(UInt64(count * Self.countScale))
    }
}

extension CopyRoom.Victim {
    /// Reads the field that follows those of release 0.6.0. Returns nil if there is none.
    init?(trailing reader: inout WireReader) throws(WireError) {
        guard !reader.isAtEnd, let standing = CopyStanding(rawValue: try reader.read()) else { return nil }
        self.init(use: try ContentUse(from: &reader), standing: standing)
    }

    func write(to writer: inout WireWriter) {
        writer.write(standing.rawValue)
        use.write(to: &writer)
    }
}
