import Support

/// A streaming parser for the tar output of `git archive` (POSIX.1-1988 ustar, with pax headers for long
/// names).
struct GitArchive {
    enum Part {
        /// The start of a regular file.
        case file(name: [UInt8], size: Int64)
        /// The next bytes of the current file. The last part may be empty.
        case bytes(UnsafeRawBufferPointer, isLast: Bool)
    }

    private enum State {
        case header
        /// A pax header. If `counts` is true, it may have the name of the next entry; otherwise it is
        /// ignored.
        case extended(left: Int64, counts: Bool)
        case file(left: Int64)
        case skipped(left: Int64)
    }

    private static let block = 512

    private var state = State.header
    private var pending: [UInt8] = []
    /// The number of padding bytes left in the last block of the current entry.
    private var filling = 0
    private var longName: [UInt8]?

    /// Parses the next bytes of the stream.
    /// - Returns: false if they are not a valid tar stream.
    mutating func receive<Failure: Error>(
        _ bytes: UnsafeRawBufferPointer, _ emit: (Part) throws(Failure) -> Void
    ) throws(Failure) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            switch state {
            case .header where filling > 0:
                let count = min(filling, rest.count)
                filling -= count
                rest = rest.dropFirst(count)
            case .header:
                let part = rest.prefix(Self.block - pending.count)
                pending += part
                rest = rest.dropFirst(part.count)
                guard pending.count == Self.block else { continue }
                guard try begin(emit) else { return false }
                pending.removeAll(keepingCapacity: true)
            case .file(let left):
                let part = rest.prefix(Int(min(left, Int64(rest.count))))
                rest = rest.dropFirst(part.count)
                let isLast = left == Int64(part.count)
                state = isLast ? .header : .file(left: left - Int64(part.count))
                try emit(.bytes(UnsafeRawBufferPointer(rebasing: part), isLast: isLast))
            case .skipped(let left):
                let count = Int(min(left, Int64(rest.count)))
                rest = rest.dropFirst(count)
                state = left == Int64(count) ? .header : .skipped(left: left - Int64(count))
            case .extended(let left, let counts):
                let part = rest.prefix(Int(min(left, Int64(rest.count))))
                pending += part
                rest = rest.dropFirst(part.count)
                guard left == Int64(part.count) else {
                    state = .extended(left: left - Int64(part.count), counts: counts)
                    continue
                }
                if counts { longName = Self.path(in: pending) ?? longName }
                pending.removeAll(keepingCapacity: true)
                state = .header
            }
        }
        return true
    }

    private mutating func begin<Failure: Error>(_ emit: (Part) throws(Failure) -> Void) throws(Failure)
        -> Bool
    {
        // Two zero blocks mark the end of the archive.
        guard pending.contains(where: { $0 != 0 }) else { return true }
        guard pending[257..<262].elementsEqual("ustar".utf8), let size = Self.number(pending[124..<136])
        else { return false }
        filling = Int((Int64(Self.block) - size % Int64(Self.block)) % Int64(Self.block))
        let kind = pending[156]
        guard size <= 1 << 20 || kind == UInt8(ascii: "0") else { return false }
        switch kind {
        case UInt8(ascii: "x"), UInt8(ascii: "g"):
            state = size > 0 ? .extended(left: size, counts: kind == UInt8(ascii: "x")) : .header
        case UInt8(ascii: "0"), 0:
            let name = longName ?? shortName
            longName = nil
            try emit(.file(name: name, size: size))
            guard size == 0 else {
                state = .file(left: size)
                break
            }
            try emit(.bytes(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true))
        default:
            longName = nil
            if size > 0 { state = .skipped(left: size) }
        }
        return true
    }

    private var shortName: [UInt8] {
        let (name, prefix) = (pending[..<100].prefix { $0 != 0 }, pending[345..<500].prefix { $0 != 0 })
        return prefix.isEmpty ? Array(name) : Array(prefix) + [UInt8(ascii: "/")] + Array(name)
    }

    private static func number(_ field: ArraySlice<UInt8>) -> Int64? {
        let digits = field.drop { $0 == 0x20 }.prefix { $0 != 0 && $0 != 0x20 }
        return Int64(String(decoding: digits, as: UTF8.self), radix: 8)
    }

    /// The value of `path` among records such as `30 path=some/long/name\n`.
    private static func path(in records: [UInt8]) -> [UInt8]? {
        var rest = records[...]
        var path: [UInt8]?
        while let blank = rest.firstIndex(of: 0x20),
            let length = Int(String(decoding: rest[..<blank], as: UTF8.self)),
            length > blank - rest.startIndex + 1, length <= rest.count
        {
            let record = rest[(blank + 1)..<(rest.startIndex + length - 1)]
            if record.starts(with: "path=".utf8) { path = Array(record.dropFirst(5)) }
            rest = rest.dropFirst(length)
        }
        return path
    }
}
