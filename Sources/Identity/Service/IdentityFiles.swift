import Glibc
import NIOPosix
import Support

/// The directory `identity` in the data directory.
struct IdentityFiles: Sendable {
    let directory: String

    func path(_ name: String) -> String { "\(directory)/\(name)" }

    /// Returns nil if the file is missing or unreadable.
    func read(_ name: String) async -> [UInt8]? {
        // A task of its own, because a cancelled read would look like a missing file.
        await Task { try? await NIOThreadPool.singleton.runIfActive { try TextFile(path(name)).bytes } }.value
    }

    func write(_ bytes: [UInt8], to name: String) async throws {
        try await Task {
            try await NIOThreadPool.singleton.runIfActive {
                mkdir(directory, 0o700)
                try AtomicFile.write(bytes, to: path(name))
            }
        }.value
    }
}
