import Support

import struct FoundationEssentials.Date

/// A lock among the users of a bucket that needs no conditional writes (Sources/Hosted/bucket-format.md, "Locks").
///
/// Each contender writes an object and then lists the others', so of two contenders at least one sees the other. A lock
/// expires by the server's clock. Its holder passes `deadline` with each write, so that the server refuses a late one.
package struct BucketLock: Sendable {
    /// The scope that conflicts with every other.
    package static let everything = "all"
    /// Allows for the resolution of the server's clock, and for a request that the server has begun just in time.
    private static let margin = 3.0

    package let deadline: Date
    /// The end of the lease by this machine's clock. `Bucket.now` is early after a pause, until a new response arrives.
    private let end: ContinuousClock.Instant
    private let bucket: Bucket
    private let key: String
    /// The object of the lease before this one. A listing during the renewal could otherwise miss both.
    fileprivate var previous: String?

    /// The seconds that are left of the lease.
    package var remaining: Double { min(deadline.timeIntervalSince(bucket.now), (end - .now) / .seconds(1)) }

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
        func isWide(_ key: String) -> Bool { key.hasPrefix("\(prefix)\(everything)-") }
        // A lock on everything goes first, because it would never find a moment without other writers.
        func rank(_ key: String) -> String { (isWide(key) ? "0" : "1") + key }
        var wait = Duration.seconds(2)
        repeat {
            // On a slow server, the current writers need longer to finish.
            let giveWay = scope == everything ? min(end, .now + wait) : end
            wait += .seconds(1)
            let deadline = Int64(bucket.now.timeIntervalSince1970) + lease.components.seconds
            let lock = BucketLock(
                deadline: Date(timeIntervalSince1970: Double(deadline)), end: .now + lease, bucket: bucket,
                key: "\(prefix)\(scope)-\(deadline)-\(String(UInt64.random(in: 0 ... .max), radix: 16))")
            do throws(BucketError) {
                try await bucket.put(lock.key, [])
                // The contender with the lowest rank stays while the others withdraw.
                while true {
                    let entries = try await bucket.list(directory)
                    guard entries.contains(where: { $0.key == lock.key }) else {
                        throw BucketError(
                            .refused,
                            "\(bucket.location): a listing lacks an object that was just written; use a server with consistent listings"
                        )
                    }
                    guard lock.remaining > lease / .seconds(2) else { break }
                    guard let first = rivals(entries, of: lock.key).map(rank).min() else {
                        return (lock, entries)
                    }
                    guard rank(lock.key) < first, .now < giveWay,
                        (try? await Task.sleep(for: .milliseconds(10))) != nil
                    else { break }
                }
            } catch {
                // Wait for the release, because a command exits next, unless that would take another timeout.
                let release = Task { await lock.release() }
                if error.kind != .unavailable { await release.value }
                throw error
            }
            await lock.release()
            // Behind a crashed writer's lock, this leaves the others time to write between the attempts.
            let retry = scope == everything ? ContinuousClock.now + .seconds(2) : end
            var backoff = Backoff(initial: .milliseconds(10), maximum: .milliseconds(250))
            while .now < min(end, retry),
                (try? await Task.sleep(for: backoff.current * Double.random(in: 1...2))) != nil,
                !rivals(try await bucket.list(prefix), of: nil).isEmpty
            {
                backoff.next()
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

    /// Returns the same lock with a new lease, which replaces this one.
    package func renewed(for lease: Duration) async throws(BucketError) -> BucketLock {
        let seconds = Int64(bucket.now.timeIntervalSince1970) + lease.components.seconds
        var parts = key.split(separator: "-", omittingEmptySubsequences: false)
        parts[parts.count - 2] = "\(seconds)"
        let next = BucketLock(
            deadline: Date(timeIntervalSince1970: Double(seconds)), end: .now + lease, bucket: bucket,
            key: parts.joined(separator: "-"), previous: key)
        guard next.key != key else { return self }
        try await bucket.put(next.key, [], before: deadline)
        if let previous { try? await bucket.delete(previous) }
        return next
    }

    /// Runs `body`, and then releases the lock even if it throws.
    package func release(after body: () async throws -> Void) async throws {
        do { try await body() } catch {
            await release()
            throw error
        }
        await release()
    }

    /// If this fails, the lock expires. It also works in a cancelled task.
    package func release() async {
        await Task { for key in [previous, key].compactMap(\.self) { try? await bucket.delete(key) } }.value
    }
}
