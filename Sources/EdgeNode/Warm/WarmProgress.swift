import NodeConfig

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

    /// A human-readable summary of files, bytes, percentage and time left.
    package var words: String {
        var text = "\(files) of \(totalFiles) files, \(ByteSize.rounded(bytes))"
        if let totalBytes, totalBytes > bytes, let share {
            text += " of \(ByteSize.rounded(totalBytes)) (\(Int(share * 100)) %)"
        }
        if let secondsLeft { text += ", \(Self.time(secondsLeft)) left" }
        return text + ", \(failed) failed"
    }

    /// Formats a duration, showing seconds only below two minutes.
    package static func time(_ seconds: Int) -> String {
        let unit = seconds >= 36_000 ? 3600 : seconds >= 120 ? 60 : 1
        return DurationText.text(.seconds((seconds + unit / 2) / unit * unit))
    }
}
