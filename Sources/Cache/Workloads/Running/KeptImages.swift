/// The images that `[keep]` holds, and their retention. Times are seconds since 1970.
struct KeptImages: Equatable {
    struct Entry: Codable, Equatable {
        /// The names that resolved to this image when they were last resolved.
        var names: Set<String> = []
        var lastUse: Int64 = 0
        /// The reference names of the tags that have led to this image.
        var tags: Set<String>?
    }

    /// By pin. This is the content of the state file.
    var entries: [String: Entry] = [:]

    var tags: Set<String> { Set(entries.values.flatMap { $0.tags ?? [] }) }

    /// Holds an image that a name has resolved to.
    mutating func add(_ pin: String, tags: Set<String>, for name: String, at now: Int64) {
        var entry = entries[pin] ?? Entry(lastUse: now)
        entry.names.insert(name)
        entry.tags = tags.union(entry.tags ?? [])
        entries[pin] = entry
    }

    /// Records that the images of a name are complete. Until then, the images that its tag has left count as used.
    mutating func complete(_ pins: [String], for name: String) {
        for pin in entries.keys where !pins.contains(pin) { entries[pin]?.names.remove(name) }
    }

    /// Updates the times of use, and releases the images whose retention has ended.
    /// - Parameter names: the names in use. If they are unknown, nothing is released.
    mutating func release(allBut names: Set<String>?, after retention: Duration, at now: Int64) {
        let seconds = retention.components.seconds
        // The time of use is coarse, so that the file is rarely written.
        let step = min(3600, seconds / 10)
        for (pin, entry) in entries {
            let remaining = entry.names.intersection(names ?? entry.names)
            entries[pin]?.names = remaining
            if !entry.names.isEmpty || entry.lastUse > now {
                if abs(now - entry.lastUse) >= step || remaining.isEmpty { entries[pin]?.lastUse = now }
            } else if names != nil, now - entry.lastUse >= seconds + step {
                entries[pin] = nil
            }
        }
    }
}
