import Glibc
import HTTPFront
import NIOCore
import ObjectStorage
import PullThrough
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// A backup below a prefix of a bucket. Only writers take a lock, so a restore needs no write access.
package struct BucketStorage: BackupStorage {
    private let bucket: Bucket
    private let lock: RenewedLock?

    package var path: String { bucket.location.description }

    /// Opens a backup. For writing, it is created if the prefix is empty.
    package init(_ bucket: Bucket, forWriting: Bool) async throws {
        self.bucket = bucket
        lock = try await Self.explainingFailures(forWriting) {
            let path = bucket.location.description
            let occupied = CommandFailure(
                .cannotCreate, "\(path) is not empty and is not a backup; specify a new prefix")
            var version = try await bucket.bytes(of: VersionFile.name, limit: 1 << 20)
            if forWriting, version == nil {
                // The empty key is a folder that a console has created.
                if try await bucket.list("").allSatisfy(\.key.isEmpty) {
                    try await bucket.put(VersionFile.name, VersionFile.bytes)
                }
                version = try await bucket.bytes(of: VersionFile.name, limit: 1 << 20)
            }
            guard let version, !version.starts(with: "edgenode bucket".utf8) else {
                throw forWriting
                    ? occupied
                    : CommandFailure(
                        .noInput, "\(path) is not a backup; specify a URL that edgenode backup wrote")
            }
            try VersionFile.check(version, in: path)
            return forWriting ? try await RenewedLock(bucket) : nil
        }
    }

    package func names(in directory: String) async throws -> [String] {
        try await sizes(below: directory).keys.filter { !$0.isEmpty && !$0.contains("/") }
    }

    package func blobSizes() async throws -> [String: Int64]? {
        Dictionary(uniqueKeysWithValues: try await sizes(below: "blobs").map { ("blobs/\($0)", $1) })
    }

    private func sizes(below directory: String) async throws -> [String: Int64] {
        let entries = try await explainingFailures { try await bucket.list(directory + "/") }
        return Dictionary(entries.map { (String($0.key.dropFirst(directory.count + 1)), $0.size) }) { $1 }
    }

    package func read(_ name: String, _ body: (UnsafeRawBufferPointer) throws -> Void) async throws {
        try await explainingFailures {
            do {
                let response = try await bucket.open(name)
                defer { response.body.cancel() }
                while let part = try await response.body.next() { try part.withUnsafeReadableBytes(body) }
            } catch let error as BucketError where error.kind == .notFound {
                throw CommandFailure(.badData, "\(path)/\(name) is missing")
            } catch let failure as UpstreamFailure {
                throw CommandFailure(.unavailable, "cannot read \(path)/\(name): \(failure)")
            }
        }
    }

    package func file(_ name: String) async throws -> FileSlice {
        var spool = try SpoolFile()
        try await read(name) { try spool.append($0) }
        return spool.slice
    }

    package func write(_ bytes: [UInt8], to name: String) async throws {
        try await explainingFailures { try await bucket.put(name, bytes, before: try deadline()) }
    }

    package func write(_ name: String, fill: ((UnsafeRawBufferPointer) throws -> Void) async throws -> Bool)
        async throws -> Bool
    {
        // A blob that arrives after the lock has expired does no harm, so this only ends a futile run early.
        _ = try deadline()
        var spool = try SpoolFile()
        guard try await fill({ try spool.append($0) }) else { return false }
        let slice = spool.slice
        try await explainingFailures {
            _ = try await bucket.put(name, size: slice.count) {
                try await FileBytes.read(FileSlice(file: slice.file, range: $0))
            }
        }
        return true
    }

    package func delete(_ names: [String], in directory: String) async throws -> Int64 {
        guard !names.isEmpty else { return 0 }
        let sizes = try await sizes(below: directory)
        try await explainingFailures {
            _ = try await names.concurrentMap(atOnce: 8) {
                try await bucket.delete("\(directory)/\($0)", before: try deadline())
            }
        }
        return names.reduce(0) { $0 + (sizes[$1] ?? 0) }
    }

    /// Releases the lock.
    package func close() async { await lock?.release() }

    private func deadline() throws -> Date {
        guard let deadline = lock?.deadline, bucket.now < deadline else {
            throw CommandFailure(
                .unavailable, "the lock on \(path) expired because it could not be renewed; repeat the backup"
            )
        }
        return deadline
    }

    private func explainingFailures<Value>(_ body: () async throws -> Value) async throws -> Value {
        try await Self.explainingFailures(lock != nil, body)
    }

    private static func explainingFailures<Value>(_ isWriting: Bool, _ body: () async throws -> Value)
        async throws -> Value
    {
        do { return try await body() } catch let error as BucketError {
            let status: CommandFailure.Status =
                switch error.kind {
                case .unavailable, .clock: .unavailable
                case .credentials: .noPermission
                default: isWriting ? .cannotCreate : .noInput
                }
            throw CommandFailure(status, error.description)
        }
    }
}

/// The writers' lock, which is renewed in the background. Once it has expired, it is never taken again, because another
/// writer may have deleted blobs meanwhile.
private final class RenewedLock: Sendable {
    private static let directory = "locks/"
    private static let (lease, interval) = (Duration.seconds(60), Duration.seconds(10))

    private let current: Mutex<BucketLock>
    private let renewal = Mutex<Task<Void, Never>?>(nil)

    init(_ bucket: Bucket) async throws {
        let (lock, entries) = try await BucketLock.acquire(
            BucketLock.everything, in: Self.directory, of: bucket, for: Self.lease, waiting: .seconds(2))
        current = Mutex(lock)
        let task = Task { await renew() }
        renewal.withLock { $0 = task }
        for key in BucketLock.abandoned(among: entries, in: Self.directory, now: bucket.now) {
            try? await bucket.delete(key)
        }
    }

    var deadline: Date { current.withLock { $0.deadline } }

    private func renew() async {
        await PeriodicTask.run(every: Self.interval, starting: .afterInterval) {
            let lock = current.withLock { $0 }
            // A cancelled renewal could leave its new object behind.
            if let next = try? await Task(operation: { try await lock.renewed(for: Self.lease) }).value {
                current.withLock { $0 = next }
            }
        }
    }

    func release() async {
        let task = renewal.withLock { $0.take() }
        task?.cancel()
        await task?.value
        await current.withLock { $0 }.release()
    }
}

/// A temporary file without a name, which holds one blob on its way to or from a bucket.
private struct SpoolFile {
    /// The default is not /tmp, which is often in memory.
    private static let directory =
        getenv("TMPDIR").map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } ?? "/var/tmp"

    private let file: OpenFile
    private var size: Int64 = 0

    init() throws {
        var template = Array("\(Self.directory)/edgenode-XXXXXX".utf8CString)
        let descriptor = mkstemp(&template)
        guard descriptor >= 0 else { throw Self.failure() }
        unlink(template)
        file = OpenFile(owning: descriptor)
    }

    var slice: FileSlice { FileSlice(file: file, range: 0..<size) }

    mutating func append(_ bytes: UnsafeRawBufferPointer) throws {
        guard writeAll(bytes, to: file.descriptor) == 0 else { throw Self.failure() }
        size += Int64(bytes.count)
    }

    private static func failure() -> CommandFailure {
        let reason = ErrorMessage.system(errno)
        return CommandFailure(
            .cannotCreate,
            "cannot write a temporary file in \(directory): \(reason); set TMPDIR to a directory with space for the largest blob"
        )
    }
}
