import FeatureSettings
import Glibc
import Logging
import Support
import Synchronization

import class FoundationEssentials.FileManager

/// The clones in one directory, one for each repository. The least recently used clones are evicted when the
/// total size exceeds the capacity.
final class GitClones: Sendable {
    let folder: String
    /// The maximum total size of the clones in bytes. The most recently fetched clone is kept, however large
    /// it is.
    private let capacity: Int64
    private let program: GitProgram
    private let logger: Logger
    private let clones = Mutex<[GitRemote: GitClone]>([:])

    init(folder: String, capacity: Int64, program: GitProgram, logger: Logger) {
        (self.folder, self.capacity, self.program, self.logger) = (folder, capacity, program, logger)
    }

    func clone(of remote: GitRemote) -> GitClone {
        clones.withLock { clones in
            if let clone = clones[remote] { return clone }
            let name = Hex.encode(SHA256.hash(Array(remote.text.utf8)).prefix(16))
            let clone = GitClone(remote, folder: "\(folder)/\(name).git", program: program, logger: logger)
            clones[remote] = clone
            return clone
        }
    }

    /// Evicts clones after a fetch until the total size is within the capacity.
    func trim(keeping latest: GitClone) async {
        try? await program.onThread(.clone) { [self] () throws(GitFailure) in
            let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
            var cached: [(path: String, size: Int64, used: Int)] = []
            for name in names where name.hasSuffix(".git") {
                let path = "\(folder)/\(name)"
                cached.append((path, Self.size(of: path), Self.lastUse(of: path)))
            }
            var total = cached.reduce(0) { $0 + $1.size }
            for old in cached.sorted(by: { $0.used < $1.used })
            where total > capacity && old.path != latest.folder {
                let clone = clones.withLock { $0.values.first { $0.folder == old.path } }
                if let clone {
                    guard clone.remove() else { continue }
                } else {
                    try? FileManager.default.removeItem(atPath: old.path)
                }
                total -= old.size
                logger.info(
                    "removed the unused clone \(old.path) (\(old.size >> 20) MiB)")
            }
        }
    }

    private static func lastUse(of path: String) -> Int {
        var status = stat()
        return stat(path + "/edgenode-refs", &status) == 0 ? status.st_mtim.tv_sec : 0
    }

    private static func size(of path: String) -> Int64 {
        let files = (try? FileManager.default.subpathsOfDirectory(atPath: path)) ?? []
        return files.reduce(0) { sum, file in
            var status = stat()
            return lstat("\(path)/\(file)", &status) == 0 ? sum + Int64(status.st_blocks) * 512 : sum
        }
    }
}
