import Deflate
import Support

/// Reads a file of Tests/Data/deflate, and prints its lines with the digests of this program's own streams.
/// It stands in for `StreamEncoderTests` in the cross-build, which has no test bundle.
@main
enum EncoderDigests {
    private struct BadInput: Error {
        let text: String
    }

    static func main() throws {
        for path in CommandLine.arguments.dropFirst() {
            let name = String(path.split(separator: "/").last ?? "")
            var sample: (key: ArraySlice<Substring>, bytes: [UInt8]) = ([], [])
            for line in try TextFile(path).text.split(separator: "\n") {
                let fields = line.split(separator: " ")
                guard fields.count == 4, let seed = UInt64(fields[0]), let count = Int(fields[1]),
                    let level = Int(fields[2])
                else { throw BadInput(text: String(line)) }
                if sample.key != fields[..<2] {
                    sample = (fields[..<2], SampleBytes.make(seed: seed, count: count))
                }
                let stream = try encoder(of: name, level: level).stream(of: sample.bytes)
                print(seed, count, level, Digest(of: stream).hex)
            }
        }
    }

    private static func encoder(of file: String, level: Int) throws -> StreamEncoder {
        switch file {
        case "go-1.19.txt": .go(level: level)
        case "go-1.27.txt": .klauspost(level: level, .new)
        case "pgzip-1.18.0.txt": .pgzip(level: level, .old)
        case "pgzip-1.18.2.txt": .pgzip(level: level, .new)
        case "zlib-1.2.13.txt": .zlib(level: level)
        default: throw BadInput(text: file)
        }
    }
}
