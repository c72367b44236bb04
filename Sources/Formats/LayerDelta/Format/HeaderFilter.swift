import Glibc
import Support

/// Rewrites tar and zip headers relative to their predecessors, so that the time of a build, the version in a module's
/// paths and the offsets in a zip's directory do not change every header. It is reversible for any bytes.
package enum HeaderFilter {
    package static func apply(to bytes: consuming [UInt8]) -> [UInt8] {
        var bytes = bytes
        bytes.withUnsafeMutableBufferPointer { toggleTarHeaders(in: $0, restores: false) }
        var (output, position, previous) = (WireWriter(capacity: bytes.count + 64), 0, ZipRecord())
        while let (start, kind) = ZipRecord.find(in: bytes, from: position) {
            output.write(bytes[position..<start])
            position = start
            guard let record = ZipRecord(kind, in: bytes[start...]) else {
                output.writeNumber(0)
                continue
            }
            record.write(after: previous, to: &output)
            (position, previous) = (start + record.fields.count + record.name.count, record)
        }
        output.write(bytes[position...])
        return output.bytes
    }

    /// - Parameter limit: the most bytes in the result.
    package static func restore(_ filtered: [UInt8], limit: Int) throws -> [UInt8] {
        var (bytes, position, previous) = ([UInt8](), 0, ZipRecord())
        bytes.reserveCapacity(limit)
        while let (start, kind) = ZipRecord.find(in: filtered, from: position), bytes.count <= limit {
            bytes += filtered[position..<start]
            var reader = WireReader(filtered[start...])
            if let record = try ZipRecord(kind, from: &reader, after: previous) {
                bytes += record.fields + record.name
                previous = record
            }
            position = filtered.count - reader.remaining
        }
        guard bytes.count + filtered.count - position <= limit else { throw DeltaError.tooLarge }
        bytes += filtered[position...]
        bytes.withUnsafeMutableBufferPointer { toggleTarHeaders(in: $0, restores: true) }
        return bytes
    }

    /// Combines the digits of each header's time with those of the previous header, and the digits of its checksum with
    /// the expected ones. Digits stay digits, so both directions find the same headers.
    private static func toggleTarHeaders(in bytes: UnsafeMutableBufferPointer<UInt8>, restores: Bool) {
        let (length, magicOffset, time, checksum) = (512, 257, 136..<148, 148..<156)
        var (position, previous) = (0, [UInt8](repeating: 0, count: time.count))
        while let magic = offset(of: "ustar", in: UnsafeBufferPointer(bytes), from: position + magicOffset),
            magic - magicOffset + length <= bytes.count
        {
            position = magic - magicOffset + length
            let header = UnsafeMutableBufferPointer(rebasing: bytes[position - length..<position])
            func toggle(_ digits: [UInt8], at start: Int) {
                for (index, digit) in zip(start..., digits) where header[index] & 0xf8 == 0x30 {
                    header[index] ^= digit & 7
                }
            }
            if restores { toggle(previous, at: time.lowerBound) }
            let original = Array(header[time])
            let sum = header.reduce(256) { $0 &+ Int($1) } - header[checksum].reduce(0) { $0 &+ Int($1) }
            toggle((0..<6).map { UInt8(sum >> (15 - 3 * $0) & 7) }, at: checksum.lowerBound)
            if !restores { toggle(previous, at: time.lowerBound) }
            previous = original
        }
    }

    fileprivate static func offset(
        of text: StaticString, in bytes: UnsafeBufferPointer<UInt8>, from start: Int
    )
        -> Int?
    {
        guard let base = bytes.baseAddress else { return nil }
        var position = start
        while case let room = bytes.count - position - text.utf8CodeUnitCount + 1, room > 0,
            let found = memchr(base + position, Int32(text.utf8Start.pointee), room)
        {
            position = UnsafeRawPointer(found) - UnsafeRawPointer(base)
            if base[position + 1] == text.utf8Start[1],
                memcmp(found, text.utf8Start, text.utf8CodeUnitCount) == 0
            {
                return position
            }
            position += 1
        }
        return nil
    }
}

/// A local header or a directory entry of a zip, from the end of its signature to the end of its name.
private struct ZipRecord {
    enum Kind {
        case local, directory

        var fieldCount: Int { self == .local ? 26 : 42 }
        var timeOffset: Int { self == .local ? 6 : 8 }
        var nameLengthOffset: Int { self == .local ? 22 : 24 }
    }

    private static let nameLimit = 1024
    /// The fields of a directory entry that have its compressed size and the offset of its local header.
    private static let (sizeOffset, positionOffset) = (16, 38)

    private var kind = Kind.local
    private(set) var fields = [UInt8](repeating: 0, count: Kind.local.fieldCount)
    private(set) var name: [UInt8] = []

    init() {}

    /// Returns the end of the next signature.
    static func find(in bytes: [UInt8], from start: Int) -> (end: Int, kind: Kind)? {
        bytes.withUnsafeBufferPointer { bytes in
            var position = start
            while let found = HeaderFilter.offset(of: "PK", in: bytes, from: position),
                found + 4 <= bytes.count
            {
                if bytes[found + 2] == 3, bytes[found + 3] == 4 { return (found + 4, .local) }
                if bytes[found + 2] == 1, bytes[found + 3] == 2 { return (found + 4, .directory) }
                position = found + 2
            }
            return nil
        }
    }

    /// Returns nil if the record is incomplete or its name is too long.
    init?(_ kind: Kind, in bytes: ArraySlice<UInt8>) {
        guard bytes.count >= kind.fieldCount else { return nil }
        (self.kind, fields) = (kind, Array(bytes.prefix(kind.fieldCount)))
        let length = Int(self[kind.nameLengthOffset] & 0xffff)
        name = Array(bytes.dropFirst(kind.fieldCount).prefix(min(length, Self.nameLimit)))
        guard name.count == length else { return nil }
    }

    /// Returns nil if the signature begins no record.
    init?(_ kind: Kind, from reader: inout WireReader, after previous: ZipRecord) throws(WireError) {
        let dropped = try reader.readCount(limit: previous.name.count + 1) - 1
        guard dropped >= 0 else { return nil }
        name = Array(previous.name.dropLast(dropped))
        name += try reader.readBlock(limit: Self.nameLimit - name.count)
        (self.kind, fields) = (kind, Array(try reader.readBytes(kind.fieldCount)))
        self[kind.nameLengthOffset] ^= UInt32(name.count)
        self[kind.timeOffset] ^= previous[previous.kind.timeOffset]
        if kind == .directory { self[Self.positionOffset] &+= previous.nextPosition }
    }

    func write(after previous: ZipRecord, to writer: inout WireWriter) {
        let common = zip(name, previous.name).prefix { $0 == $1 }.count
        writer.writeNumber(previous.name.count - common + 1)
        writer.writeBlock(name[common...])
        var relative = self
        relative[kind.nameLengthOffset] ^= UInt32(name.count)
        relative[kind.timeOffset] ^= previous[previous.kind.timeOffset]
        if kind == .directory { relative[Self.positionOffset] &-= previous.nextPosition }
        writer.write(relative.fields)
    }

    /// The offset of the next local header, apart from the fixed sizes of headers.
    private var nextPosition: UInt32 {
        kind == .local ? 0 : self[Self.positionOffset] &+ self[Self.sizeOffset] &+ UInt32(name.count)
    }

    private subscript(offset: Int) -> UInt32 {
        get { fields[offset..<offset + 4].reversed().reduce(0) { $0 << 8 | UInt32($1) } }
        set {
            for index in 0..<4 { fields[offset + index] = UInt8(truncatingIfNeeded: newValue >> (8 * index)) }
        }
    }
}
