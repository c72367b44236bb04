import Support
import Synchronization

/// An object in the memory cache.
enum CachedObject: Sendable {
    /// An object without its own file, verified when it was read.
    case bytes(StoredObject)
    case file(VerifiedFile)

    var object: StoredObject {
        switch self {
        case .bytes(let object): object
        case .file(let file): file.object
        }
    }
}

/// A blob's open file that was verified against its digest, and the validity of that verification.
///
/// Periodic reverification detects silent disk corruption, and the change time detects writes to the
/// file.
final class VerifiedFile: Sendable {
    /// How long a verification is valid, in milliseconds. Pages evicted in the meantime are read from disk
    /// again.
    static let lifetime: Int64 = 3_600_000
    /// The minimum time between checks of the change time, in milliseconds. Each check is a system
    /// call.
    private static let interval: Int64 = 20

    let object: StoredObject
    private let file: OpenFile
    let stamp: FileStamp?
    let compared: Int64
    private let looked = Atomic<Int64>(0)

    /// - Parameters:
    ///   - stamp: the file's stamp before the verification.
    ///   - compared: the time of the verification, in milliseconds since 1970.
    init(_ object: StoredObject, _ file: OpenFile, stamp: FileStamp?, at compared: Int64) {
        self.object = object
        self.file = file
        self.stamp = stamp
        self.compared = compared
    }

    /// Whether the verification is still valid. Setting the clock back also invalidates it.
    func isSound(at now: Int64) -> Bool {
        guard (0..<Self.lifetime).contains(now - compared), !file.isBroken else { return false }
        if (0..<Self.interval).contains(now - looked.load(ordering: .relaxed)) { return true }
        guard file.stamp == stamp else { return false }
        looked.store(now, ordering: .relaxed)
        return true
    }
}
