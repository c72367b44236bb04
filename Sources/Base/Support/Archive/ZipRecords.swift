/// Reads little-endian integers, as used in zip files.
public enum LittleEndian {
    @inlinable public static func uint16(_ bytes: some RandomAccessCollection<UInt8>, at offset: Int)
        -> UInt16
    {
        let start = bytes.index(bytes.startIndex, offsetBy: offset)
        return UInt16(bytes[start]) | UInt16(bytes[bytes.index(after: start)]) << 8
    }

    @inlinable public static func uint32(_ bytes: some RandomAccessCollection<UInt8>, at offset: Int)
        -> UInt32
    {
        UInt32(uint16(bytes, at: offset)) | UInt32(uint16(bytes, at: offset + 2)) << 16
    }

    @inlinable public static func uint64(_ bytes: some RandomAccessCollection<UInt8>, at offset: Int)
        -> UInt64
    {
        UInt64(uint32(bytes, at: offset)) | UInt64(uint32(bytes, at: offset + 4)) << 32
    }
}

/// The signatures of zip records (PKWARE APPNOTE.TXT, section 4.3).
public enum ZipSignature {
    public static let localHeader: UInt32 = 0x0403_4b50
    public static let centralHeader: UInt32 = 0x0201_4b50
    public static let end: UInt32 = 0x0605_4b50
    public static let zip64End: UInt32 = 0x0606_4b50
    public static let zip64Locator: UInt32 = 0x0706_4b50
    public static let dataDescriptor: UInt32 = 0x0807_4b50
}

/// The compression methods of zip entries. Module zips use no others.
public enum ZipMethod {
    public static let stored: UInt16 = 0
    public static let deflated: UInt16 = 8
}

/// A local file header (APPNOTE 4.3.7).
public struct ZipLocalHeader: Sendable {
    public static let byteCount = 30

    public let flags: UInt16
    public let method: UInt16
    public let crc: UInt32
    public let packed: UInt32
    public let unpacked: UInt32
    public let nameByteCount: Int
    public let extraByteCount: Int

    /// - Precondition: `bytes` holds at least `byteCount` bytes. The signature is not checked.
    @inlinable public init(_ bytes: some RandomAccessCollection<UInt8>) {
        flags = LittleEndian.uint16(bytes, at: 6)
        method = LittleEndian.uint16(bytes, at: 8)
        crc = LittleEndian.uint32(bytes, at: 14)
        packed = LittleEndian.uint32(bytes, at: 18)
        unpacked = LittleEndian.uint32(bytes, at: 22)
        nameByteCount = Int(LittleEndian.uint16(bytes, at: 26))
        extraByteCount = Int(LittleEndian.uint16(bytes, at: 28))
    }

    /// Whether crc and sizes follow the contents (general purpose bit 3).
    public var hasDescriptor: Bool { flags & 8 != 0 }
    public var isEncrypted: Bool { flags & 1 != 0 }

    public var followingByteCount: Int { nameByteCount + extraByteCount }
}

/// A header of the central directory (APPNOTE 4.3.12).
public struct ZipCentralHeader: Sendable {
    public static let byteCount = 46

    public let flags: UInt16
    public let method: UInt16
    public let crc: UInt32
    public let packed: UInt32
    public let unpacked: UInt32
    public let nameByteCount: Int
    public let extraByteCount: Int
    public let commentByteCount: Int
    public let disk: UInt16
    public let offset: UInt32

    /// - Precondition: `bytes` holds at least `byteCount` bytes. The signature is not checked.
    @inlinable public init(_ bytes: some RandomAccessCollection<UInt8>) {
        flags = LittleEndian.uint16(bytes, at: 8)
        method = LittleEndian.uint16(bytes, at: 10)
        crc = LittleEndian.uint32(bytes, at: 16)
        packed = LittleEndian.uint32(bytes, at: 20)
        unpacked = LittleEndian.uint32(bytes, at: 24)
        nameByteCount = Int(LittleEndian.uint16(bytes, at: 28))
        extraByteCount = Int(LittleEndian.uint16(bytes, at: 30))
        commentByteCount = Int(LittleEndian.uint16(bytes, at: 32))
        disk = LittleEndian.uint16(bytes, at: 34)
        offset = LittleEndian.uint32(bytes, at: 42)
    }

    public var followingByteCount: Int { nameByteCount + extraByteCount + commentByteCount }
}

/// The end of central directory record (APPNOTE 4.3.16).
public struct ZipEnd: Sendable {
    public static let byteCount = 22

    public let disk: UInt16
    public let directoryDisk: UInt16
    public let entriesOnDisk: UInt16
    public let entries: UInt16
    public let directoryByteCount: UInt32
    public let directoryOffset: UInt32
    public let commentByteCount: Int

    /// - Precondition: `bytes` holds at least `byteCount` bytes. The signature is not checked.
    @inlinable public init(_ bytes: some RandomAccessCollection<UInt8>) {
        disk = LittleEndian.uint16(bytes, at: 4)
        directoryDisk = LittleEndian.uint16(bytes, at: 6)
        entriesOnDisk = LittleEndian.uint16(bytes, at: 8)
        entries = LittleEndian.uint16(bytes, at: 10)
        directoryByteCount = LittleEndian.uint32(bytes, at: 12)
        directoryOffset = LittleEndian.uint32(bytes, at: 16)
        commentByteCount = Int(LittleEndian.uint16(bytes, at: 20))
    }
}
