import Support

import struct FoundationEssentials.Date

/// A lock among the users of a bucket that needs no conditional writes (docs/object-storage.md, "Locks").
///
/// Each contender writes an object and then lists the others', so of two contenders at least one sees the other. A lock
/// expires by the server's clock. Its holder passes `deadline` with each write, so that the server refuses a late one.
package struct BucketLock: Sendable {
    /// The scope that conflicts with every other.
    package static let everything = "all"
    /// Allows for the resolution of the server's clock, and for a request that the server has begun just in time.
    private static let margin = 3.0

    package let deadline: Date
    private let bucket: Bucket
    private let key: String

    /// Waits for the lock.
    /// - Parameters:
    ///   - directory: ends with a slash.
    ///   - scope: only letters and digits.
    /// - Returns: the lock, and the listing of the directory that was taken under it.
    package static func acquire(
        _ scope: String, in directory: String, of bucket: Bucket, for lease: Duration,
        waiting timeout: Duration
    )
        async throws(BucketError) -> (lock: BucketLock, entries: [Bucket.Entry])
    {
        let (end, prefix) = (ContinuousClock.now + timeout, directory + "lock-")
        func rivals(_ entries: [Bucket.Entry], of own: String?) -> [String] {
            entries.map(\.key).filter { key in
                guard key != own, let (other, expiry) = parse(key, prefix: prefix) else { return false }
                return expiry.addingTimeInterval(margin) > bucket.now
                    && (other == scope || other == everything || scope == everything)
            }
        }
        repeat {
            let deadline = Int64(bucket.now.timeIntervalSince1970) + lease.components.seconds
            let lock = BucketLock(
                deadline: Date(timeIntervalSince1970: Double(deadline)), bucket: bucket,
                key: "\(prefix)\(scope)-\(deadline)-\(String(UInt64.random(in: 0 ... .max), radix: 16))")
            do throws(BucketError) {
                try await bucket.put(lock.key, [])
                // The contender with the lowest key stays while the others withdraw.
                while true {
                    let entries = try await bucket.list(directory)
                    guard entries.contains(where: { $0.key == lock.key }) else {
                        throw BucketError(
                            .refused,
                            "\(bucket.location): a listing lacks an object that was just written; use a server with consistent listings"
                        )
                    }
                    guard lock.deadline.timeIntervalSince(bucket.now) > lease / .seconds(2) else { break }
                    guard let first = rivals(entries, of: lock.key).min() else { return (lock, entries) }
                    guard lock.key < first, .now < end, (try? await Task.sleep(for: .milliseconds(10))) != nil
                    else { break }
                }
            } catch {
                Task { await lock.release() }
                throw error
            }
            await lock.release()
            var pause = 10
            while .now < end,
                (try? await Task.sleep(for: .milliseconds(Int.random(in: pause...2 * pause)))) != nil,
                !rivals(try await bucket.list(prefix), of: nil).isEmpty
            {
                pause = min(2 * pause, 250)
            }
        } while .now < end && !Task.isCancelled
        throw BucketError(.unavailable, "\(bucket.location) is locked by another writer; try again")
    }

    private static func parse(_ key: String, prefix: String) -> (scope: String, expiry: Date)? {
        let parts = key.dropFirst(prefix.count).split(separator: "-")
        guard key.hasPrefix(prefix), parts.count == 3, let seconds = Int64(parts[1]) else { return nil }
        return (String(parts[0]), Date(timeIntervalSince1970: Double(seconds)))
    }

    /// Returns the keys of the locks that their holders have left behind.
    package static func abandoned(among entries: [Bucket.Entry], in directory: String, now: Date) -> [String]
    {
        entries.map(\.key).filter {
            parse($0, prefix: directory + "lock-").map { now.timeIntervalSince($0.expiry) > 60 } ?? false
        }
    }

    /// Returns the same lock with a new lease, and releases this one.
    package func renewed(for lease: Duration) async throws(BucketError) -> BucketLock {
        let seconds = Int64(bucket.now.timeIntervalSince1970) + lease.components.seconds
        var parts = key.split(separator: "-", omittingEmptySubsequences: false)
        parts[parts.count - 2] = "\(seconds)"
        let next = BucketLock(
            deadline: Date(timeIntervalSince1970: Double(seconds)), bucket: bucket,
            key: parts.joined(separator: "-"))
        try await bucket.put(next.key, [], before: deadline)
        if next.key != key { await release() }
        return next
    }

    /// If this fails, the lock expires. It also works in a cancelled task.
    package func release() async { _ = await Task { try await bucket.delete(key) }.result }
}
