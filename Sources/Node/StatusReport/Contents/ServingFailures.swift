import Support
import Synchronization

import struct FoundationEssentials.Date

/// The most recent failed client requests and their reasons, kept in memory to explain a name later.
public final class ServingFailures: Sendable {
    package struct Failure: Codable, Sendable, Equatable {
        /// The requested name as `edgenode ls` shows it. For a module it includes the file.
        package var name: String
        package var at: Date
        /// The HTTP status of the response.
        package var status: Int
        package var reason: String
    }

    private static let limit = 4096
    /// The maximum length of a stored reason.
    private static let reasonLimit = 500

    private let failures = Mutex(ExpiringCache<String, Failure>(limit: ServingFailures.limit))

    public init() {}

    package func note(_ name: String, status: Int, reason: String) {
        // Keep only one line, without control characters, whatever the source of the reason.
        let line = reason.split(whereSeparator: \.isNewline).first ?? ""
        let clean = line.unicodeScalars.prefix(Self.reasonLimit).filter {
            $0.properties.generalCategory != .control
        }
        var text = ""
        text.unicodeScalars.append(contentsOf: clean)
        let failure = Failure(name: name, at: Date(), status: status, reason: text)
        failures.withLock { $0.set(failure, for: name, until: .now + .seconds(7 * 86_400)) }
    }

    /// Returns the failures of the given names, most recent first.
    package func last(of names: some Sequence<String>) -> [Failure] {
        let now = ContinuousClock.now
        return failures.withLock { failures in names.compactMap { failures.value(for: $0, now: now) } }
            .sorted { $0.at > $1.at }
    }
}
