import ChunkStore
import Support

/// The file `hosted.position`, which has a position that the log has durably reached. Without it, a log that has lost
/// its end would look complete. All calls block.
struct LogPositionFile: Sendable {
    private static let size: Int64 = 16

    let environment: StoreEnvironment

    private var path: String { environment.layout.root + "/hosted.position" }

    /// Returns 0 if the file is missing or corrupt.
    func read() -> UInt64 {
        guard let file = try? environment.files.open(path, .read),
            let bytes = try? environment.files.read(0..<Self.size, of: file)
        else { return 0 }
        var reader = WireReader(bytes)
        guard let position = try? reader.read(UInt64.self), bytes == Self.encode(position) else { return 0 }
        return position
    }

    /// Overwrites the file in place, which works on a full disk. A failure leaves a lower position, and must not fail
    /// a change that is already in the log.
    func write(_ position: UInt64, syncs: Bool) {
        guard let file = try? environment.files.open(path, .create) else { return }
        try? environment.files.write(Self.encode(position), to: file, at: 0)
        if syncs { try? environment.files.synchronize(file) }
    }

    private static func encode(_ position: UInt64) -> [UInt8] {
        var writer = WireWriter()
        writer.write(position)
        return writer.bytes + Digest(of: writer.bytes).bytes.prefix(8)
    }
}
