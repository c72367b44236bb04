import GoModule
import PullThrough

// This is separate from the parser, which the fuzzers build without PullThrough.
extension GoModFile {
    /// The retractions in a dependency's go.mod; none if it cannot be parsed.
    package static func retractions(in file: [UInt8]) async -> [Retraction] {
        let found = try? await FileBytes.onThread {
            try GoModFile(parsing: String(decoding: file, as: UTF8.self), isDependency: true).retractions
        }
        return found ?? []
    }
}
