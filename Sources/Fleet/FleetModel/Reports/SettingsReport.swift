import NodeTrust
import Support

/// What a node has done with the settings of its profile (Sources/Fleet/wire-formats.md).
package struct SettingsReport: Sendable, Equatable {
    package enum State: UInt8, Sendable {
        /// The settings are in effect, and the node has reached the head office with them.
        case applied = 0
        /// The settings are in effect, and the node has not reached the head office with them yet.
        case onTrial = 1
        /// The node has returned to the last settings that worked, and will try the new ones again.
        case reverted = 2
        /// The node cannot use the settings, or some of them.
        case invalid = 3
        /// `fleet.accept_settings` is false.
        case refused = 4
    }

    fileprivate static let tag = ReportSections.Tag(1)
    private static let detailLimit = 300
    private static let keyLimit = 63

    package var state: State
    /// Identifies the settings that `state` is about; see `SettingsLayer.digest(of:)`.
    package var digest: UInt64
    /// Why the settings, or some of them, are not in effect.
    package var detail: String?
    /// The keys of the profile's settings that the node's own files or environment override.
    package var overridden: [String]
    /// Whether the report had no room for some of the overridden keys.
    package var hasMoreOverridden = false

    package init(state: State, digest: UInt64, detail: String? = nil, overridden: [String] = []) {
        self.state = state
        self.digest = digest
        self.detail = detail
        self.overridden = overridden
    }

    /// Returns nil if the section is missing or malformed, or has a state of a later release.
    package init?(in sections: ReportSections) {
        guard let bytes = sections[Self.tag] else { return nil }
        var reader = WireReader(bytes)
        do throws(WireError) {
            guard let state = State(rawValue: try reader.read(UInt8.self)) else { return nil }
            self.init(state: state, digest: try reader.read(UInt64.self))
            let text = String(decoding: try reader.readBlock(limit: Self.detailLimit), as: UTF8.self)
            detail = text.isEmpty ? nil : text
            hasMoreOverridden = try reader.read(UInt8.self) & 1 != 0
            for _ in 0..<(try reader.readCount(limit: ReportSections.byteLimit)) {
                overridden.append(try reader.readText(limit: Self.keyLimit))
            }
        } catch {
            return nil
        }
    }

    fileprivate var bytes: [UInt8] {
        var writer = WireWriter()
        writer.write(state.rawValue)
        writer.write(digest)
        writer.writeTruncated(detail, limit: Self.detailLimit)
        // The flags and the count take up to three bytes.
        var room = ReportSections.byteLimit - writer.count - 3
        let keys = overridden.prefix { key in
            room -= key.utf8.count + 1
            return room >= 0
        }
        writer.write(UInt8(hasMoreOverridden || keys.count < overridden.count ? 1 : 0))
        writer.writeNumber(keys.count)
        for key in keys { writer.writeTruncated(key, limit: Self.keyLimit) }
        return writer.bytes
    }
}

extension NodeReport {
    /// Nil if unknown, or if the node is not enrolled.
    package var settings: SettingsReport? {
        get { sections.flatMap(SettingsReport.init(in:)) }
        set { sections?[SettingsReport.tag] = newValue?.bytes }
    }
}

extension SettingsLayer {
    /// Identifies the values and the order of layers.
    package static func digest(of layers: [SettingsLayer]) -> UInt64 {
        let texts = layers.filter { !$0.values.isEmpty }.map(\.text)
        return SHA256.hash(JSONCoding.canonical(texts)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
