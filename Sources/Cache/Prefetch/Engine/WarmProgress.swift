/// The progress of a warming run.
package struct WarmProgress: Sendable, Equatable {
    package var files = 0
    /// The number of files known so far. It grows as indexes and go.mod files are read.
    package var totalFiles = 0
    package var failed = 0
    package var bytes: Int64 = 0
    /// The estimated total: the layer sizes from the manifests, plus the average size of the fetched module
    /// files for each module file. Nil while there is no basis for an estimate.
    package var totalBytes: Int64?
    package var secondsLeft: Int?

    package init() {}

    /// The fetched fraction of all bytes, from 0 to 1.
    package var share: Double? {
        guard let totalBytes, totalBytes > 0 else { return nil }
        return min(1, Double(bytes) / Double(totalBytes))
    }
}
