import Synchronization

/// The sections that a configuration has besides those of the cache.
package struct SectionList: Sendable {
    private static let shared = Mutex(SectionList([]))

    /// The sections of the program's features, which `Features.install` sets. This is the default for parsing.
    package static var installed: SectionList {
        get { shared.withLock { $0 } }
        set { shared.withLock { $0 = newValue } }
    }

    let types: [any AddedSection.Type]

    /// Sections with the same position keep their order.
    package init(_ types: [any AddedSection.Type]) { self.types = types }

    var enablesHosting: Bool { types.contains { $0.enablesHosting } }

    /// The names of all sections that are arrays of tables, including those of the cache.
    package var topLevelLists: [String] {
        [WarmSettings.tableName, SumDBSettings.tableName, PolicyEntry.tableName]
            + types.filter { $0.isList }.map { $0.tableName }
    }
}
