import FoundationEssentials
import NodeConfig
import Prefetch
import StatusUI
import Warming

extension Table.Form {
    package static let text = Table.Form(
        .text, size: ByteSize.rounded, duration: WarmProgress.time, time: { isoTime($0) })
}

extension Table {
    /// The lines of the table after an empty one, or nothing if there are no rows.
    package var paragraph: [String] { isEmpty ? [] : [""] + lines }
}

/// Formats seconds since 1970 as an ISO 8601 time in UTC.
package func isoTime(_ seconds: some BinaryInteger) -> String {
    Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
}
