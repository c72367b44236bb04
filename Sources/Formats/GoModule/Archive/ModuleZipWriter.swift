import Deflate
import Glibc
import Support

/// Writes a module zip in the format that module proxies use, so that the store can split it into chunks. The
/// zip's h1 depends only on file names and contents (golang.org/x/mod/sumdb/dirhash).
///
/// The writer blocks and is not thread-safe.
package struct ModuleZipWriter: ~Copyable {
    package enum Failure: Error, Equatable, CustomStringConvertible {
        /// The module exceeds a limit of the go command.
        case tooLarge(String)
        case unwritable(Int32)

        package var description: String {
            switch self {
            case .tooLarge(let what): what
            case .unwritable(let code): "failed to write the zip: \(String(cString: strerror(code)))"
            }
        }
    }

    private struct Entry {
        let header: ZipEntryHeader
        let packed: UInt32
        let offset: UInt32
    }

    private static let written = 1 << 20

    private let prefix: [UInt8]
    private let limits = ZipLimits.module
    private let descriptor: Int32
    private var deflater = Deflater()
    private var entries: [Entry] = []
    private var unpacked: Int64 = 0
    /// The size of the zip so far, including the bytes in `pending`.
    package private(set) var byteCount: Int64 = 0
    private var pending: [UInt8] = []
    private var current: (name: [UInt8], offset: Int64, data: Int64, crc: UInt32, size: Int64)?

    /// - Parameter descriptor: an empty file, which is written from its start. The caller keeps ownership.
    package init(_ module: ModuleIdentity, to descriptor: Int32) {
        prefix = Array("\(module)/".utf8)
        self.descriptor = descriptor
    }

    /// Creates an unlinked temporary file, which disappears when it is closed.
    package static func unnamedFile(in folder: String) throws(Failure) -> OpenFile {
        var path = Array("\(folder)/zip.XXXXXX".utf8CString)
        let descriptor = mkstemp(&path)
        guard descriptor >= 0 else { throw .unwritable(errno) }
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        unlink(path)
        return OpenFile(owning: descriptor)
    }

    /// Starts a file.
    /// - Parameters:
    ///   - name: the path relative to the module's directory.
    ///   - size: the file's size in bytes.
    package mutating func begin(_ name: [UInt8], size: Int64) throws(Failure) {
        let isRootFile = name.elementsEqual("go.mod".utf8) || name.elementsEqual("LICENSE".utf8)
        guard !isRootFile || size <= limits.rootFileByteCount else {
            throw .tooLarge("\(QuotedText(name)) is larger than \(limits.rootFileByteCount >> 20) MiB")
        }
        unpacked += size
        guard unpacked <= limits.unpackedByteCount else {
            throw .tooLarge("the module is larger than \(limits.unpackedByteCount >> 20) MiB")
        }
        guard entries.count < limits.entryCount else {
            throw .tooLarge("the module has more than \(limits.entryCount) files")
        }
        let full = prefix + name
        let header = Self.header(full, crc: 0, size: 0)
        let offset = byteCount
        try write(header.localHeader)
        current = (full, offset, byteCount, 0, 0)
        deflater.restart()
    }

    /// Appends bytes to the current file.
    /// - Parameter isLast: whether these bytes, which may be empty, end the file.
    package mutating func add(_ bytes: UnsafeRawBufferPointer, isLast: Bool) throws(Failure) {
        let crc = CRC32.update(current?.crc ?? 0, bytes)
        current?.crc = crc
        current?.size += Int64(bytes.count)
        var packed: [UInt8] = []
        deflater.pack(bytes, isLast: isLast) { packed += $0 }
        try write(packed)
        guard isLast, let done = current else { return }
        current = nil
        let header = Self.header(done.name, crc: done.crc, size: UInt32(done.size))
        let size = UInt32(byteCount - done.data)
        try write(header.descriptor(compressedSize: size))
        entries.append(Entry(header: header, packed: size, offset: UInt32(done.offset)))
    }

    /// Adds a whole file.
    package mutating func add(_ bytes: [UInt8], as name: [UInt8]) throws(Failure) {
        try begin(name, size: Int64(bytes.count))
        try bytes.withUnsafeBytes { bytes in Result { () throws(Failure) in try add(bytes, isLast: true) } }
            .get()
    }

    /// Writes the central directory and completes the zip.
    package mutating func finish() throws(Failure) {
        let start = byteCount
        var directory: [UInt8] = []
        for entry in entries {
            entry.header.appendDirectoryEntry(
                to: &directory, compressedSize: entry.packed, offset: entry.offset)
        }
        let size = directory.count
        if entries.count >= Int(UInt16.max) {
            appendLongEnd(to: &directory, start: start)
            // The all-ones fields refer readers to the zip64 record (APPNOTE 4.4.1.4).
            directory += [0x50, 0x4b, 5, 6, 0, 0, 0, 0] + [UInt8](repeating: 0xff, count: 12) + [0, 0]
        } else {
            ZipEntryHeader.appendEndRecord(
                to: &directory, entries: entries.count, directorySize: size, offset: start)
        }
        try write(directory)
        try flush()
    }

    /// Appends the zip64 end record and its locator, for zips with many entries (PKWARE APPNOTE 4.3.14,
    /// 4.3.15).
    private func appendLongEnd(to directory: inout [UInt8], start: Int64) {
        func append(_ number: Int64, _ count: Int) {
            for index in 0..<count { directory.append(UInt8(truncatingIfNeeded: number >> (8 * index))) }
        }
        let size = Int64(directory.count)
        directory += [0x50, 0x4b, 6, 6]
        append(44, 8)
        append(45, 2)
        append(45, 2)
        append(0, 8)
        append(Int64(entries.count), 8)
        append(Int64(entries.count), 8)
        append(size, 8)
        append(start, 8)
        directory += [0x50, 0x4b, 6, 7]
        append(0, 4)
        append(start + size, 8)
        append(1, 4)
    }

    private static func header(_ name: [UInt8], crc: UInt32, size: UInt32) -> ZipEntryHeader {
        // Set the UTF-8 flag by the same rule as Go's zip writer.
        let isPlain = name.allSatisfy { (0x20...0x7d).contains($0) && $0 != UInt8(ascii: "\\") }
        return ZipEntryHeader(
            name: name, crc32: crc, uncompressedSize: size, utf8: !isPlain, data: .stored([]))
    }

    private mutating func write(_ bytes: [UInt8]) throws(Failure) {
        byteCount += Int64(bytes.count)
        guard byteCount <= limits.packedByteCount else {
            throw .tooLarge("the module zip is larger than \(limits.packedByteCount >> 20) MiB")
        }
        pending += bytes
        if pending.count >= Self.written { try flush() }
    }

    private mutating func flush() throws(Failure) {
        let code = pending.withUnsafeBytes { writeAll($0, to: descriptor) }
        guard code == 0 else { throw .unwritable(code) }
        pending.removeAll(keepingCapacity: true)
    }
}
