/// A top-level table of the configuration file, or a top-level array of tables.
package protocol ConfigurationSection: Equatable {
    /// The name of the table in the file.
    static var tableName: String { get }
    /// The name that earlier releases used. It is still accepted, without a warning.
    static var tableAlias: String? { get }

    /// Copies the values of `new` that a running node applies, and adds every difference to `report`.
    mutating func reload(_ new: Self, report: inout ReloadReport)
}

extension ConfigurationSection {
    package static var tableAlias: String? { nil }

    /// The name in a `ReloadReport`. Scripts read it, so it does not change when the table is renamed.
    package static var reportName: String { tableAlias ?? tableName }
}

/// A section that a reload applies as a whole, because the node rebuilds the components that use it.
///
/// A section with a key that is read only at startup must be a `KeyedSection` instead.
package protocol RebuiltSection: ConfigurationSection {}

extension RebuiltSection {
    package mutating func reload(_ new: Self, report: inout ReloadReport) {
        if self != new { report.taken.append(Self.reportName) }
        self = new
    }
}

extension Array: ConfigurationSection, RebuiltSection where Element: RebuiltSection {
    package static var tableName: String { Element.tableName }
    package static var tableAlias: String? { Element.tableAlias }
}

/// A section that lists its keys once, for both parsing and reloading.
package protocol KeyedSection: ConfigurationSection {
    static var keys: [SectionKey<Self>] { get }

    /// How a change of `key` appears in a `ReloadReport`.
    static func reportName(of key: SectionKey<Self>) -> String
}

extension KeyedSection {
    package static func reportName(of key: SectionKey<Self>) -> String {
        key.change == .reload ? reportName : "\(reportName).\(key.name)"
    }

    /// Reads every key. The current values are the defaults.
    package mutating func read(_ section: SectionReader) {
        for key in Self.keys { key.read(&self, section) }
        section.finish()
    }

    package mutating func reload(_ new: Self, report: inout ReloadReport) {
        for key in Self.keys {
            var changed = self
            key.copy(&changed, new)
            guard changed != self else { continue }
            let name = Self.reportName(of: key)
            switch key.change {
            case .reload:
                self = changed
                if !report.taken.contains(name) { report.taken.append(name) }
            case .restart:
                if !report.needRestart.contains(name) { report.needRestart.append(name) }
            }
        }
    }
}

/// One key of a `KeyedSection`: its name, the property that stores it, and when a change takes effect.
package struct SectionKey<Section> {
    package enum Change { case reload, restart }

    package let name: String
    let change: Change
    package let read: (inout Section, SectionReader) -> Void
    /// Copies the value of this key from the second section to the first.
    let copy: (inout Section, Section) -> Void

    /// - Parameter alias: The name that earlier releases used.
    package init<Value>(
        _ name: String, alias: String? = nil, _ path: WritableKeyPath<Section, Value>,
        _ kind: SettingKind<Value>, on change: Change
    ) {
        self.init(name, path, on: change) { section, name, fallback in
            section.read(name, alias: alias, kind, or: fallback)
        }
    }

    /// - Parameter parse: Returns the value, given the table, the name of the key and the default.
    package init<Value>(
        _ name: String, _ path: WritableKeyPath<Section, Value>, on change: Change,
        parse: @escaping (SectionReader, String, Value) -> Value
    ) {
        self.name = name
        self.change = change
        read = { settings, section in settings[keyPath: path] = parse(section, name, settings[keyPath: path])
        }
        copy = { settings, source in settings[keyPath: path] = source[keyPath: path] }
    }
}
