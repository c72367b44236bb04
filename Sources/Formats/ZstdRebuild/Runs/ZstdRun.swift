import Support

/// The recipe that turns the next content of a zstd stream into its original bytes. It depends on all earlier runs.
package struct ZstdRun: Sendable {
    static let usualLength = 1 << 20
    static let lengthLimit = usualLength + Block.sizeLimit
    static let elementLimit = 4096
    private static let sizeLimit = 4 << 20

    /// The number of bytes of content.
    package let length: Int
    let profile: SequenceProfile
    /// The number of frame headers, blocks and stored ranges.
    package let elementCount: Int
    /// The output of `LayoutCoder`.
    let layout: [UInt8]
    /// The output of `SequenceModel` for each compressed block.
    let corrections: [UInt8]

    /// The approximate size of the recipe in bytes.
    package var size: Int { layout.count + corrections.count }
}

extension ZstdRun {
    package func write(to writer: inout WireWriter) {
        writer.writeNumber(length)
        writer.write(profile.rawValue)
        writer.writeNumber(elementCount)
        writer.writeBlock(layout)
        writer.writeBlock(corrections)
    }

    package init(from reader: inout WireReader) throws(WireError) {
        length = try reader.readCount(limit: Self.lengthLimit)
        guard let profile = SequenceProfile(rawValue: try reader.read()) else {
            throw .malformed("unknown zstd encoder")
        }
        self.profile = profile
        elementCount = try reader.readCount(limit: Self.elementLimit)
        layout = Array(try reader.readBlock(limit: Self.sizeLimit))
        corrections = Array(try reader.readBlock(limit: Self.sizeLimit))
    }
}
