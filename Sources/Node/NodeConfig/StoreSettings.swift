/// The `[store]` section.
package struct StoreSettings: Sendable, Equatable {
    /// In bytes; 0 means that only the disk limits the store.
    package var capacity: Int64 = 0
    package var highWater = 0.95
    package var lowWater = 0.85
    package var reservedFree = DiskAllowance.bytes(1 << 30)
    package var guaranteedSize = DiskAllowance.bytes(0)
    package var minimumFree = DiskAllowance.bytes(512 << 20)
    package var smallObjectLimit: Int64 = 64 << 10
    /// The memory for in-memory caches in bytes; 0 selects a fraction of the machine's memory.
    package var memory: Int64 = 0
    package var deduplicateAfter = Duration.seconds(14 * 86_400)
    package var deduplicatesSoleCopies = false
    package var maxUnused: [AgeLimit] = []
    /// In bytes per second; 0 disables the background scrub.
    package var scrubRate: Int64 = 2 << 20

    private var namesDefaultReserve = Provenance(isExplicit: false)

    /// Whether no setting decides how much of the disk the store takes.
    package var hasDefaultLimits: Bool {
        let standard = Self()
        return capacity == standard.capacity && reservedFree == standard.reservedFree
            && guaranteedSize == standard.guaranteedSize && !namesDefaultReserve.isExplicit
    }

    /// Whether a value was written down. Configurations with the same values are equal either way.
    private struct Provenance: Equatable {
        let isExplicit: Bool

        static func == (_: Self, _: Self) -> Bool { true }
    }

    /// Removes references that match `pattern` and have not been requested for `age`.
    package struct AgeLimit: Sendable, Equatable {
        package var pattern: String
        package var age: Duration
    }
}

extension StoreSettings: KeyedSection {
    package static let tableName = "store"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("capacity", \.capacity, .size(), on: .reload),
            SectionKey("high_water", \.highWater, .fraction, on: .reload),
            SectionKey("low_water", \.lowWater, .fraction, on: .reload),
            SectionKey("reserved_free", \.reservedFree, .room, on: .reload),
            SectionKey("guaranteed_size", \.guaranteedSize, .room, on: .reload),
            SectionKey("minimum_free", \.minimumFree, .room, on: .reload),
            SectionKey("small_object_limit", \.smallObjectLimit, .size(0...(4 << 20)), on: .restart),
            SectionKey("memory", \.memory, .size(0...(1 << 40)), on: .restart),
            SectionKey(
                "deduplicate_after", alias: "fold_after", \.deduplicateAfter, .anyDuration, on: .reload),
            SectionKey("deduplicate_sole_copies", \.deduplicatesSoleCopies, .flag, on: .reload),
            SectionKey("scrub_rate", \.scrubRate, .bytesPerSecond, on: .restart),
            SectionKey("max_unused", \.maxUnused, on: .reload, parse: readAgeLimits),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
        namesDefaultReserve = Provenance(
            isExplicit: section.has("reserved_free") && reservedFree == Self().reservedFree)
        if lowWater >= highWater {
            section.refuse("low_water", "must be below store.high_water, which is \(highWater)")
        }
        if [.bytes(0), .share(0)].contains(guaranteedSize), minimumFree != Self().minimumFree {
            section.warn("minimum_free", "has no effect without store.guaranteed_size")
        }
        if capacity != 0, capacity < 64 << 20 {
            section.refuse("capacity", "\(ByteSize.text(capacity)) is too small; use at least 64 MiB")
        }
    }

    private static func readAgeLimits(_ section: SectionReader, key: String, defaults: [AgeLimit])
        -> [AgeLimit]
    {
        var limits = defaults
        for (pattern, node) in section.pairs(key) {
            do throws(InvalidSetting) {
                guard ["go/", "oci/", "sumdb/", "*", "?"].contains(where: pattern.hasPrefix) else {
                    throw InvalidSetting(
                        "matches nothing; use a pattern such as \"go/example.com/x/*\" for modules or"
                            + " \"oci/docker.io/library/nginx:*\" for images")
                }
                let age = try SettingKind.duration(.seconds(60)...Duration.decade).read(node.value)
                limits.append(.init(pattern: pattern, age: age))
            } catch {
                section.report(node, key, "\"\(pattern)\": \(error.message)")
            }
        }
        return limits
    }
}
