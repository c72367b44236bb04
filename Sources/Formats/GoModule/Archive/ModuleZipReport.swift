/// The checksums, sizes and anomalies of a module zip.
public struct ModuleZipReport: Sendable {
    /// The checksum of all files, for comparison with go.sum or a checksum database.
    public let h1: ModuleHash
    /// The checksum of the go.mod in the zip; nil if it has none.
    public let goMod: ModuleHash?
    public let entryCount: Int
    /// The total uncompressed size of all files in bytes.
    public let unpackedByteCount: Int64
    /// The first anomalies found, up to a fixed limit.
    public let anomalies: [ZipAnomaly]
    /// Whether any anomaly, listed or not, is hostile. Such a zip must never be split into chunks.
    public var isHostile: Bool { firstHostile != nil }
    package let firstHostile: ZipAnomaly?

    init(module: ModuleIdentity, table: ZipEntryTable, limits: ZipLimits, anomalies found: ZipAnomalies) {
        var anomalies = found
        var names = ModuleZipNames(module: module, limits: limits)
        var unpacked: Int64 = 0
        for index in 0..<table.count {
            names.check(table.name(index), unpacked: table.entries[index].unpacked, into: &anomalies)
            unpacked += table.entries[index].unpacked
        }
        h1 = table.sum()
        goMod = table.sumOfGoMod(named: names.goModName)
        entryCount = table.count
        unpackedByteCount = unpacked
        self.anomalies = anomalies.kept
        firstHostile = anomalies.firstHostile
    }
}

/// The outcome of verifying a zip as a stream.
public enum ZipVerdict: Sendable {
    /// The zip is unambiguous, and the report describes its contents.
    case read(ModuleZipReport)
    /// The zip must be read as a whole file, with `ZipDirectory`; `reason` says why.
    case needsWholeFile(reason: String)
    case refused(InvalidZip)
}
