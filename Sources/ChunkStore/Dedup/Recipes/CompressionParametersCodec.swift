import Deflate

/// Encodes and decodes the last part of a layer's recipe: the encoder, the stream's header and trailer, and
/// the checkpoints, each relative to the previous one.
enum CompressionParametersCodec {
    /// In a checkpoint's bit count byte: a match or literal is pending.
    private static let pendingFlag: UInt8 = 8
    /// In the same byte: the Huffman codes of an unfinished block follow.
    private static let codesFlag: UInt8 = 16
    /// In the same byte: the encoder state follows.
    private static let courseFlag: UInt8 = 32
    /// In the encoder's byte: there are several members, listed at the end.
    private static let membersFlag: UInt8 = 128

    static func encode(_ compression: CompressionParameters, into bytes: inout [UInt8]) {
        let code = compression.encoder.code
        bytes += [code.0 | (compression.members.isEmpty ? 0 : membersFlag), code.1]
        for part in [compression.header, compression.trailer] {
            bytes.append(varint: Int64(part.count))
            bytes += part
        }
        bytes.append(varint: compression.uncompressedLength)
        bytes.append(varint: Int64(compression.marks.count - 1))
        for (before, next) in zip(compression.marks, compression.marks.dropFirst()) {
            bytes.append(varint: next.mark.uncompressed - before.mark.uncompressed)
            bytes.append(varint: next.packed - before.packed)
            let flags =
                (next.mark.pending == nil ? 0 : pendingFlag) | (next.mark.codes == nil ? 0 : codesFlag)
                | (next.mark.course == nil ? 0 : courseFlag)
            bytes.append(UInt8(next.mark.bits) | flags)
            bytes.append(next.mark.partial)
            if let pending = next.mark.pending {
                bytes.append(varint: Int64(pending.length))
                bytes.append(varint: Int64(pending.distance))
            }
            if let course = next.mark.course {
                for number in [course.sinceEntry, course.idle, course.skipped] {
                    bytes.append(varint: Int64(number))
                }
            }
            guard let codes = next.mark.codes else { continue }
            bytes.append(varint: Int64(codes.headerSize))
            bytes.append(codes.isForLiterals ? 1 : 0)
            bytes += codes.literals + codes.distances
        }
        guard !compression.members.isEmpty else { return }
        bytes.append(varint: Int64(compression.members.count))
        var start: Int64 = 0
        for end in compression.members.ends {
            bytes.append(varint: end - start)
            start = end
        }
        for checksum in compression.members.checksums { bytes.append(littleEndian: checksum) }
    }

    /// - Parameter most: the maximum uncompressed size, for a recipe from a peer. It bounds the number of
    ///   checkpoints, which take far more memory than their encoding; no layer needs more of them than its
    ///   uncompressed size warrants.
    static func decode(
        from reader: inout BoundedReader, atMost most: Int64? = nil
    ) throws(RecipeError) -> CompressionParameters {
        let code = (try reader.byte(), try reader.byte())
        let hasMembers = code.0 & membersFlag != 0
        guard let encoder = StreamEncoder(code: (code.0 & ~membersFlag, code.1)) else {
            throw .unknownEncoder(code.0, level: code.1)
        }
        let header = try part(from: &reader, "its header", longest: GzipHeader.longest)
        let trailer = try part(from: &reader, "its trailer", longest: CompressionParameters.longestTrailer)
        let size = try reader.varint(in: 0...Recipe.maximumSize, "the uncompressed length")
        var compression = CompressionParameters(
            encoder: encoder, header: header, trailer: trailer, uncompressedLength: size)
        let count = try reader.count(bytesEach: 4, of: "marks")
        if let most, Int64(count) > min(size, most) / (CompressionParameters.spacing / 8) {
            throw .malformed("\(count) compression checkpoints in \(size) bytes")
        }
        var last = CompressedCheckpoint(mark: DeflateCheckpoint(), packed: Int64(header.count))
        compression.marks.reserveCapacity(count + 1)
        compression.marks.append(last)
        for _ in 0..<count {
            last.mark.uncompressed += try reader.varint(in: 1...Recipe.maximumSize, "a mark")
            last.packed += try reader.varint(in: 1...Recipe.maximumSize, "a mark")
            let bits = try reader.byte()
            last.mark.bits = Int(bits & ~(pendingFlag | codesFlag | courseFlag))
            last.mark.partial = try reader.byte()
            last.mark.pending = nil
            if bits & pendingFlag != 0 {
                last.mark.pending = DeflateCheckpoint.Pending(
                    length: Int(try reader.varint(in: 3...258, "a match")),
                    distance: Int(try reader.varint(in: 0...32768, "a match")))
            }
            last.mark.course = bits & courseFlag == 0 ? nil : try course(from: &reader)
            last.mark.codes = bits & codesFlag == 0 ? nil : try codes(from: &reader)
            // A checkpoint beyond the end is invalid, and the running sums must not overflow.
            guard last.mark.uncompressed <= size, last.packed <= Recipe.maximumSize else {
                throw .malformed(
                    "corrupt compression metadata: a compression checkpoint lies outside the data")
            }
            compression.marks.append(last)
        }
        if hasMembers { compression.members = try members(from: &reader, size) }
        return compression
    }

    /// Encodes each inner stream as its distance from the previous one, its length and its compression
    /// parameters.
    static func encode(_ streams: [InnerStream], into bytes: inout [UInt8]) {
        bytes.append(varint: Int64(streams.count))
        var end: Int64 = 0
        for stream in streams {
            bytes.append(varint: stream.location.packed.lowerBound - end)
            bytes.append(varint: Int64(stream.location.packed.count))
            encode(stream.compression, into: &bytes)
            end = stream.location.packed.upperBound
        }
    }

    /// - Parameter most: the layer's maximum size with all inner streams expanded, for a recipe from a peer.
    static func decodeInner(
        from reader: inout BoundedReader, atMost most: Int64? = nil
    ) throws(RecipeError) -> [InnerStream] {
        let count = try reader.varint(in: 1...Int64(InnerStream.most), "the count of inner streams")
        var streams: [InnerStream] = []
        var (packed, expanded) = (Int64(0), Int64(0))
        for _ in 0..<count {
            let distance = try reader.varint(in: 0...Recipe.maximumSize, "the offset of an inner stream")
            let length = try reader.varint(in: 1...Recipe.maximumSize, "the length of an inner stream")
            (packed, expanded) = (packed + distance, expanded + distance)
            let left = most.map { $0 - expanded }
            let compression = try decode(from: &reader, atMost: left.map { max(0, $0) })
            if let left, compression.uncompressedLength > left {
                throw .malformed("the compressed streams nested in the layer expand beyond the size limit")
            }
            let position = ExpandedRange(
                packed: packed..<packed + length,
                expanded: expanded..<expanded + compression.uncompressedLength)
            streams.append(InnerStream(position, compression))
            (packed, expanded) = (position.packed.upperBound, position.expanded.upperBound)
        }
        return streams
    }

    private static func members(
        from reader: inout BoundedReader, _ size: Int64
    ) throws(RecipeError) -> GzipMembers {
        let count = try reader.count(bytesEach: 5, of: "gzip members")
        var ends: [Int64] = []
        ends.reserveCapacity(count)
        for _ in 0..<count {
            let end = (ends.last ?? 0) + (try reader.varint(in: 1...size, "a gzip member"))
            guard end < size else {
                throw .malformed(
                    "corrupt compression metadata: a gzip member (one stream of a multi-stream file) ends outside the data"
                )
            }
            ends.append(end)
        }
        var members = GzipMembers()
        for end in ends { members.add(end: end, checksum: try reader.uint32()) }
        guard count > 0, members.arePossible(in: size) else {
            throw .malformed(
                "corrupt compression metadata: the boundaries of the gzip members (streams) do not match the data"
            )
        }
        return members
    }

    private static func course(from reader: inout BoundedReader) throws(RecipeError)
        -> DeflateCheckpoint.EncoderState
    {
        func number() throws(RecipeError) -> Int { Int(try reader.varint(in: 0...65_536, "a mark")) }
        return DeflateCheckpoint.EncoderState(
            sinceEntry: try number(), idle: try number(), skipped: try number())
    }

    private static func codes(from reader: inout BoundedReader) throws(RecipeError) -> DeflateCheckpoint.Codes
    {
        let size = try reader.varint(
            in: 1...Int64(DeflateCheckpoint.Codes.longestHeader), "the size of codes")
        let isForLiterals = try reader.byte() == 1
        return DeflateCheckpoint.Codes(
            headerSize: Int(size), isForLiterals: isForLiterals,
            literals: Array(try reader.readBytes(DeflateTables.literalSymbols)),
            distances: Array(try reader.readBytes(DeflateTables.distanceSymbols)))
    }

    private static func part(
        from reader: inout BoundedReader, _ what: String, longest: Int
    ) throws(RecipeError) -> [UInt8] {
        Array(try reader.readBytes(Int(try reader.varint(in: 0...Int64(longest), what))))
    }
}
