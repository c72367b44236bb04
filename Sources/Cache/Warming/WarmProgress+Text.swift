import NodeConfig
import Prefetch

extension WarmProgress {
    /// A human-readable summary of files, bytes, percentage and time left.
    package var summary: String {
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
