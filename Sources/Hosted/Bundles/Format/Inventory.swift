import Support

/// The file format that lists a node's content, so that another node can omit that content from a bundle
/// (Sources/Hosted/bundle-format.md).
public enum Inventory {
    static let firstLine = "edgenode inventory 1"

    /// A node that applies deltas of format 2 lists this digest. Earlier releases take it for an object.
    static let deltaFormat2 = Digest(of: "edgenode delta format 2".utf8)

    /// The beginning of the file.
    public static var head: [UInt8] { Array("\(firstLine)\n".utf8) }

    /// Returns one line for each digest.
    public static func lines(_ digests: [Digest]) -> [UInt8] {
        Array(digests.map { "\($0)\n" }.joined().utf8)
    }

    /// Returns the trailer of a file that lists `count` digests.
    public static func end(_ count: Int) -> [UInt8] { Array("end \(count)\n".utf8) }
}

/// Parses an inventory incrementally and keeps only the wanted digests, so that its memory use is independent
/// of the file's size.
public struct InventoryReader: Sendable {
    private static let maximumLine = 160

    private let wanted: Set<Digest>
    private var partial: [UInt8] = []
    private var lines = 0
    private var announced: Int?
    /// The wanted digests that the file lists.
    public private(set) var listed: Set<Digest> = []

    /// - Parameter wanted: the digests to look for.
    public init(wanted: Set<Digest>) { self.wanted = wanted }

    /// Parses the next bytes of the file.
    /// - Throws: `InventoryError` naming the line.
    public mutating func receive(_ bytes: some Sequence<UInt8>) throws(InventoryError) {
        // The format is ASCII. Skip the byte order marks, zero bytes and carriage returns that Windows shells
        // and editors add.
        for byte in bytes where byte != 0 && byte != 0x0d && byte < 0x80 {
            if byte == UInt8(ascii: "\n") {
                try parseLine(String(decoding: partial, as: UTF8.self))
                partial.removeAll(keepingCapacity: true)
            } else {
                guard partial.count < Self.maximumLine else { throw InventoryError(line: lines + 1) }
                partial.append(byte)
            }
        }
    }

    /// - Throws: `InventoryError` if the file has no trailer.
    public mutating func finish() throws(InventoryError) {
        if !partial.isEmpty { try receive([UInt8(ascii: "\n")]) }
        guard announced != nil else { throw InventoryError(line: lines + 1, isCut: true) }
    }

    private mutating func parseLine(_ line: String) throws(InventoryError) {
        lines += 1
        if lines == 1 {
            guard line == Inventory.firstLine else { throw InventoryError(line: 1) }
            return
        }
        guard announced == nil else { throw InventoryError(line: lines) }
        if line.hasPrefix("end ") {
            guard let count = Int(line.dropFirst(4)), count == lines - 2 else {
                throw InventoryError(line: lines, isCut: true)
            }
            announced = count
            return
        }
        guard let digest = try? Digest(parsing: line) else { throw InventoryError(line: lines) }
        if wanted.contains(digest) { listed.insert(digest) }
    }
}

/// The reason why a file is not a valid inventory.
public struct InventoryError: Error, Equatable, CustomStringConvertible {
    /// The line number, starting at 1.
    public let line: Int
    /// Whether the file is truncated.
    public var isCut = false

    public var description: String {
        isCut
            ? "the inventory is truncated at line \(line): create it again with edgenode inventory"
            : "line \(line) is not an inventory entry: create an inventory with edgenode inventory on the target"
    }
}
