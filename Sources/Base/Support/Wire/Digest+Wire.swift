extension Digest {
    package init(from reader: inout WireReader) throws(WireError) {
        let algorithm: DigestAlgorithm
        switch try reader.read(UInt8.self) {
        case 1: algorithm = .sha256
        case 2: algorithm = .sha512
        default: throw .malformed("unknown digest algorithm")
        }
        let bytes = Array(try reader.readBytes(algorithm.byteCount))
        do { try self.init(algorithm, bytes: bytes) } catch { throw .malformed("\(error)") }
    }

    package func write(to writer: inout WireWriter) {
        writer.write(UInt8(algorithm == .sha256 ? 1 : 2))
        writer.write(bytes)
    }
}
