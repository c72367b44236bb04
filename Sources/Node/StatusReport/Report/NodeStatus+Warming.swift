extension NodeStatus {
    /// The status of a list of modules and images that is prefetched on a schedule.
    public struct Warming: Sendable, Codable, Equatable {
        public var name: String
        /// The progress of the current run, or nil between runs.
        public var progress: Progress?
        /// The time until the next run.
        public var startsInSeconds: Int?
        /// The time since the last run ended, or nil before the first run.
        public var endedSecondsAgo: Int?
        /// The number of files that the last run failed to fetch. `lastFailure` is the reason for the first
        /// of them.
        public var failedFiles: Int
        public var lastFailure: String?

        public struct Progress: Sendable, Codable, Equatable {
            public var files: Int
            public var totalFiles: Int
            public var failedFiles: Int
            public var bytes: Int64
            /// The total of the sizes that are known.
            public var totalBytes: Int64?
            public var secondsLeft: Int?

            public init(
                files: Int, totalFiles: Int, failedFiles: Int, bytes: Int64, totalBytes: Int64?,
                secondsLeft: Int?
            ) {
                (self.files, self.totalFiles, self.failedFiles) = (files, totalFiles, failedFiles)
                (self.bytes, self.totalBytes, self.secondsLeft) = (bytes, totalBytes, secondsLeft)
            }
        }

        /// Returns a human-readable summary.
        /// - Parameters:
        ///   - size: formats a number of bytes.
        ///   - time: formats a number of seconds.
        public func words(size: (Int64) -> String, time: (Int) -> String) -> String {
            var parts: [String] = []
            if let progress {
                var text = "\(progress.files) of \(progress.totalFiles) files, \(size(progress.bytes))"
                if let total = progress.totalBytes, total > progress.bytes {
                    text += " of \(size(total)) (\(progress.bytes * 100 / total) %)"
                }
                parts.append(text)
                if let left = progress.secondsLeft { parts.append("\(time(left)) left") }
                if progress.failedFiles > 0 { parts.append("\(progress.failedFiles) failed") }
            } else if let startsInSeconds {
                parts.append("starts in \(time(startsInSeconds))")
            }
            if let endedSecondsAgo { parts.append("last run ended \(time(endedSecondsAgo)) ago") }
            if failedFiles > 0 { parts.append("\(failedFiles) missing: \(lastFailure ?? "")") }
            return parts.joined(separator: ", ")
        }

        public init(name: String, failedFiles: Int = 0) {
            (self.name, self.failedFiles) = (name, failedFiles)
        }
    }
}
