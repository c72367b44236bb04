import Deflate
import Support

extension ZipDirectory {
    /// Returns the contents of one file in a verified zip, or nil if there is no such file.
    package func contents(of name: [UInt8], read: Read) throws -> [UInt8]? {
        guard let index = (0..<table.count).first(where: { table.name($0).elementsEqual(name) }) else {
            return nil
        }
        return try contents(at: index, read: read)
    }

    /// Returns the contents of an entry of a zip that has not been verified.
    /// - Parameter limit: the most bytes that the entry may have.
    package func checkedContents(at index: Int, limit: Int, read: Read) throws -> [UInt8] {
        let entry = table.entries[index]
        guard (0...Int64(limit)).contains(entry.unpacked) else {
            throw InvalidZip.unpackedTooLarge(limit: Int64(limit))
        }
        let isInside =
            (0..<byteCount).contains(entry.offset)
            && (0...min(byteCount, 2 * entry.unpacked + 64)).contains(entry.packed)
        let bytes = isInside ? try contents(at: index, read: read) : []
        guard isInside, bytes.count == entry.unpacked,
            bytes.withUnsafeBytes({ CRC32.update(0, $0) }) == entry.crc
        else {
            throw InvalidZip.unreadable("an entry is corrupt")
        }
        return bytes
    }

    private func contents(at index: Int, read: Read) throws -> [UInt8] {
        let entry = table.entries[index]
        let header = ZipLocalHeader(
            try FileWindow.bytes(at: entry.offset, count: ZipLocalHeader.byteCount, read: read))
        let start = entry.offset + Int64(ZipLocalHeader.byteCount + header.followingByteCount)
        guard entry.method != ZipMethod.stored else {
            return try FileWindow.bytes(at: start, count: Int(entry.packed), read: read)
        }
        var inflater = Inflater()
        inflater.restart()
        var contents: [UInt8] = []
        // Read in blocks, because padding can make the compressed form of a small file as large as the zip.
        let (end, block) = (start + entry.packed, 256 << 10)
        for offset in stride(from: start, to: end, by: block) {
            let packed = try FileWindow.bytes(at: offset, count: min(block, Int(end - offset)), read: read)
            packed.withUnsafeBytes { input in
                inflater.feed(input)
                while contents.count <= entry.unpacked {
                    let (output, status) = inflater.next()
                    contents += output
                    guard case .continues = status else { break }
                }
            }
        }
        return contents
    }
}
