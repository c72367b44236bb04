import Deflate
import Foundation
import Support
import Testing

@testable import StoreTestSupport

/// Layers and the files in them.
enum Samples {
    static let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()

    /// Changes a few bytes all over, and inserts `added` new ones near the beginning.
    static func changed(_ bytes: [UInt8], added: Int = 0) -> [UInt8] {
        var bytes = bytes
        for position in stride(from: 500, to: bytes.count, by: 40_000) { bytes[position] ^= 0x55 }
        bytes.insert(contentsOf: randomBytes(added, seed: 77), at: min(1000, bytes.count))
        return bytes
    }

    static func gzip(_ bytes: [UInt8], _ encoder: StreamEncoder = .go(level: 6)) -> [UInt8] {
        var writer = WireWriter()
        writer.write([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff] + encoder.stream(of: bytes))
        writer.write(bytes.withUnsafeBytes { CRC32.update(0, $0) })
        writer.write(UInt32(bytes.count))
        return writer.bytes
    }

    /// The local headers and entries of a zip file.
    static func zip(_ files: [[UInt8]], time: UInt32, _ encoder: StreamEncoder = .zlib(level: 6)) -> [UInt8] {
        var writer = WireWriter()
        for (number, file) in files.enumerated() {
            let (name, packed) = (Array("class\(number)".utf8), encoder.stream(of: file))
            writer.write([0x50, 0x4b, 3, 4, 20, 0, 0, 0, 8, 0])
            let checksum = file.withUnsafeBytes { CRC32.update(0, $0) }
            for value in [time, checksum, UInt32(packed.count), UInt32(file.count), UInt32(name.count)] {
                writer.write(value)
            }
            writer.write(name + packed)
        }
        return writer.bytes
    }

    /// An ELF section that Go's linker compressed.
    static func debugSection(_ bytes: [UInt8]) -> [UInt8] {
        var writer = WireWriter()
        for value in [1, UInt64(bytes.count), 1] { writer.write(value) }
        writer.write([0x78, 1] + StreamEncoder.go(level: 1).stream(of: bytes) + [0, 0, 0, 0])
        return writer.bytes
    }

    /// Runs a shell command on a file with these bytes, which is its standard input and also `$0`.
    static func filter(_ bytes: [UInt8], _ command: String) throws -> [UInt8] {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("edgenode-\(UUID())")
        try Data(bytes).write(to: file)
        defer { try? FileManager.default.removeItem(at: file) }
        let (process, output) = (Process(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/bin/sh")
        process.arguments = ["-c", "cat \"$0\" | " + command, file.path]
        process.standardOutput = output
        try process.run()
        let result = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "\(command)")
        return Array(result)
    }
}
