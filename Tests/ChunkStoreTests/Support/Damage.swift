import Foundation

#if canImport(Glibc)
    import Glibc
#endif

/// Turns one bit of a file over, and restores its modification time.
func rot(_ path: String, at offset: Int) throws {
    var before = stat()
    guard stat(path, &before) == 0 else { throw CocoaError(.fileReadNoSuchFile) }
    try flipBit(in: path, at: offset)
    let times = [before.st_atim, before.st_mtim]
    guard utimensat(AT_FDCWD, path, times, 0) == 0 else { throw CocoaError(.fileWriteUnknown) }
}

/// Turns one bit of a file over.
func flipBit(in path: String, at offset: Int) throws {
    let handle = try FileHandle(forUpdating: URL(fileURLWithPath: path))
    defer { try? handle.close() }
    try handle.seek(toOffset: UInt64(offset))
    guard let byte = try handle.read(upToCount: 1)?.first else { throw CocoaError(.fileReadCorruptFile) }
    try handle.seek(toOffset: UInt64(offset))
    try handle.write(contentsOf: Data([byte ^ 4]))
}

/// Cuts a file down to `size` bytes.
func cutFile(_ path: String, to size: Int) throws {
    let handle = try FileHandle(forUpdating: URL(fileURLWithPath: path))
    defer { try? handle.close() }
    try handle.truncate(atOffset: UInt64(size))
}
