import Glibc
import Support

extension PseudoVersion {
    /// Returns the pseudo-version of a commit (golang.org/ref/mod, "Pseudo-versions").
    /// - Parameters:
    ///   - base: the canonical tagged version that precedes the commit, if any.
    ///   - major: the module path's major version, such as `v2`; empty if it has none.
    ///   - time: the commit time in seconds since 1970.
    ///   - revision: the first twelve digits of the commit hash.
    package static func text(
        after base: ModuleVersion?, major: String, time: Int64, revision: some StringProtocol
    )
        -> String
    {
        let commit = "\(timestamp(time))-\(revision)"
        guard let base, let parts = SemanticVersion(base.text) else {
            return "\(major.isEmpty ? "v0" : major).0.0-\(commit)"
        }
        let build = String(decoding: parts.build, as: UTF8.self)
        let text = base.text.dropLast(build.utf8.count)
        guard parts.prerelease.isEmpty else { return "\(text).0.\(commit)\(build)" }
        let patch = String(decoding: parts.patch, as: UTF8.self)
        return "\(text.dropLast(patch.utf8.count))\(incremented(patch))-0.\(commit)\(build)"
    }

    /// Fourteen digits, yyyymmddhhmmss, in UTC.
    package static func timestamp(_ time: Int64) -> String {
        String(CommitTime(time).text.filter(\.isWholeNumber))
    }

    private static func incremented(_ digits: String) -> String {
        var bytes = Array(digits.utf8)
        for index in bytes.indices.reversed() {
            guard bytes[index] == UInt8(ascii: "9") else {
                bytes[index] += 1
                return String(decoding: bytes, as: UTF8.self)
            }
            bytes[index] = UInt8(ascii: "0")
        }
        return "1" + String(decoding: bytes, as: UTF8.self)
    }
}

/// A time as the module proxy protocol writes it: `2006-01-02T15:04:05Z`.
package struct CommitTime {
    package let text: String

    /// - Parameter seconds: the time in seconds since 1970.
    package init(_ seconds: Int64) {
        var (time, parts) = (time_t(seconds), tm())
        gmtime_r(&time, &parts)
        func digits(_ number: Int32, _ count: Int) -> String { number.zeroPadded(to: count) }
        text =
            "\(digits(parts.tm_year + 1900, 4))-\(digits(parts.tm_mon + 1, 2))-\(digits(parts.tm_mday, 2))"
            + "T\(digits(parts.tm_hour, 2)):\(digits(parts.tm_min, 2)):\(digits(parts.tm_sec, 2))Z"
    }
}
