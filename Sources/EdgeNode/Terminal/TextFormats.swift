import FoundationEssentials
import NodeConfig
import Prefetch
import StatusUI
import Warming

extension Table.Form {
    static let text = Table.Form(
        .text, size: ByteSize.rounded, duration: WarmProgress.time, time: { isoTime($0) })
}

extension Table {
    /// The lines of the table after an empty one, or nothing if there are no rows.
    var paragraph: [String] { isEmpty ? [] : [""] + lines }
}

/// Formats seconds since 1970 as an ISO 8601 time in UTC.
func isoTime(_ seconds: some BinaryInteger) -> String {
    Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
}

/// Lists the first names, followed by the number of the others.
func abridged(_ names: [String], to limit: Int) -> String {
    names.prefix(limit).joined(separator: ", ")
        + (names.count > limit ? " and \(names.count - limit) more" : "")
}
