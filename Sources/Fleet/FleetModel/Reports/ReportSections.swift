import Support

/// The optional parts at the end of a report. A receiver skips the tags that it does not know.
package struct ReportSections: Sendable, Equatable {
    package struct Tag: Sendable, Hashable {
        let number: UInt8

        package init(_ number: UInt8) { self.number = number }
    }

    /// A longer section is left out of the report.
    package static let byteLimit = 1024
    private static let countLimit = 32

    private var blocks: [Tag: [UInt8]] = [:]

    package init() {}

    /// A missing section is unknown, since a report that is too long keeps only those with its problems, its traffic, its
    /// platforms, its records and its client nodes.
    package subscript(tag: Tag) -> [UInt8]? {
        get { blocks[tag] }
        set { blocks[tag] = newValue }
    }

    func write(to writer: inout WireWriter) {
        let written = blocks.filter { $1.count <= Self.byteLimit }.sorted { $0.key.number < $1.key.number }
        writer.writeNumber(written.count)
        for (tag, bytes) in written {
            writer.write(tag.number)
            writer.writeBlock(bytes)
        }
    }

    init(from reader: inout WireReader) throws(WireError) {
        for _ in 0..<(try reader.readCount(limit: Self.countLimit)) {
            let tag = Tag(try reader.read(UInt8.self))
            blocks[tag] = Array(try reader.readBlock(limit: Self.byteLimit))
        }
    }
}
