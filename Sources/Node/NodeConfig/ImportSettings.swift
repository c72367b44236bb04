import Gossip

/// The `[import]` section.
package struct ImportSettings: Sendable, Equatable {
    /// Other nodes whose bundles are trusted.
    package var trustedKeys: [NodeID] = []
}

extension ImportSettings: KeyedSection {
    static let tableName = "import"

    static var keys: [SectionKey<Self>] {
        [
            SectionKey("trusted_keys", \.trustedKeys, .nodeKeys, on: .reload)
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }
}

extension SettingKind where Value == [NodeID] {
    /// Public keys of nodes, as `edgenode key` prints them.
    static var nodeKeys: SettingKind {
        SettingKind<NodeID>.nodeKey.list()
    }
}
