import Problems

/// The part of a `SiteLayer` or a `ClientLayer` that belongs to an added section.
package struct SectionLayer {
    /// The values that replace the explicit ones; nil if there are none.
    package var table: TOMLNode.Value?
    /// The environment variables that do not override those values.
    package var replacedVariables: [String] = []
    /// The full keys whose errors count even though the layer replaces the invalid value.
    package var checkedKeys: [String] = []
    /// The explicit settings that have no effect.
    package var conflicts: [Problem] = []

    package init() {}
}

/// The layers of all added sections.
struct SectionLayers {
    private(set) var tables: [(key: String, value: TOMLNode.Value?)] = []
    private(set) var replacedVariables: [String] = []
    private(set) var checkedKeys: [String] = []
    private(set) var conflicts: [Problem] = []

    /// - Parameter explicit: the configuration without the layers.
    init(for site: NodeMode.Site, over explicit: NodeConfiguration) {
        for section in explicit.added.sections {
            guard let layer = section.layer(for: site) else { continue }
            tables.append((type(of: section).tableName, layer.table))
            replacedVariables += layer.replacedVariables
            checkedKeys += layer.checkedKeys
            conflicts += layer.conflicts
        }
    }
}
