import Gossip
import NodeConfig

/// The `[import]` section.
package struct ImportSettings: Sendable, Equatable {
    /// Other nodes whose bundles are trusted.
    package var trustedKeys: [NodeID] = []

    package init() {}
}

extension ImportSettings: AddedSection, KeyedSection {
    package static let tableName = "import"
    package static let position = SectionPosition.content

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("trusted_keys", \.trustedKeys, .nodeKeys, on: .reload)
        ]
    }

    package init(
        reading reader: ConfigurationReader, after _: NodeConfiguration, environment _: [String: String]
    ) {
        self.init()
        read(reader.section(Self.self))
    }
}
