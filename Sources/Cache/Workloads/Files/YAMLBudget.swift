import CLibYAML

/// Measures YAML as if its aliases were expanded, in linear time. Aliases can make a small document stand for a huge
/// one, and both parsing and the search for images recurse into nested values.
struct YAMLBudget {
    /// A node with everything below it. A long scalar counts as several nodes.
    private struct Extent {
        var nodes = 1
        var height = 1
    }

    private struct OpenCollection {
        let anchor: String?
        let isMapping: Bool
        var extent = Extent()
        var children = 0
    }

    private static let (aliasedLimit, keyLimit, depthLimit) = (250_000, 100, 64)

    /// The nodes that aliases stand for, in all documents of the file so far.
    private var aliased = 0
    private var anchors: [String: Extent] = [:]
    private var open: [OpenCollection] = []

    mutating func startDocument() { (anchors, open) = ([:], []) }

    /// Counts an event, and returns false if it exceeds a limit.
    mutating func admits(_ event: yaml_event_t) -> Bool {
        switch event.type {
        case YAML_SEQUENCE_START_EVENT, YAML_MAPPING_START_EVENT:
            open.append(
                OpenCollection(anchor: event.anchor, isMapping: event.type == YAML_MAPPING_START_EVENT))
        case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT:
            if let closed = open.popLast() { return admits(closed.extent, anchor: closed.anchor) }
        case YAML_SCALAR_EVENT:
            return admits(Extent(nodes: 1 + event.data.scalar.length / 64), anchor: event.anchor)
        case YAML_ALIAS_EVENT:
            let extent = anchors[event.anchor ?? ""] ?? Extent()
            aliased += extent.nodes
            return aliased <= Self.aliasedLimit && admits(extent, anchor: nil)
        default: break
        }
        return open.count <= Self.depthLimit
    }

    /// Adds a complete node to its collection.
    private mutating func admits(_ extent: Extent, anchor: String?) -> Bool {
        if let anchor { anchors[anchor] = extent }
        guard var parent = open.popLast() else { return true }
        let isKey = parent.isMapping && parent.children.isMultiple(of: 2)
        parent.children += 1
        parent.extent.nodes += extent.nodes
        parent.extent.height = max(parent.extent.height, extent.height + 1)
        open.append(parent)
        return open.count + extent.height <= Self.depthLimit && (!isKey || extent.nodes <= Self.keyLimit)
    }
}
