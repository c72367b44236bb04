/// The values of a configuration's added sections, in the order of parsing.
struct AddedValues: Sendable, Equatable {
    var sections: [any AddedSection] = []

    subscript<Section: AddedSection>(_: Section.Type) -> Section {
        for case let section as Section in sections { return section }
        return Section()
    }

    static func == (a: Self, b: Self) -> Bool {
        a.sections.allSatisfy { $0.isUnchanged(in: b) } && b.sections.allSatisfy { $0.isUnchanged(in: a) }
    }

    /// Reloads the sections at one position.
    mutating func reload(_ new: AddedValues, at position: SectionPosition, report: inout ReloadReport) {
        for index in sections.indices where type(of: sections[index]).position == position {
            sections[index].reload(from: new, report: &report)
        }
    }
}

extension AddedSection {
    fileprivate func isUnchanged(in values: AddedValues) -> Bool { self == values[Self.self] }

    fileprivate mutating func reload(from values: AddedValues, report: inout ReloadReport) {
        reload(values[Self.self], report: &report)
    }
}

extension NodeConfiguration {
    /// Returns an added section, or its defaults if the configuration was parsed without it.
    package subscript<Section: AddedSection>(section: Section.Type) -> Section { added[section] }

    /// The values that the cache takes from the added sections.
    package var provided: ProvidedValues {
        var values = ProvidedValues()
        values.siteName = siteProfile?.site.name ?? clientProfile?.site ?? ""
        for section in added.sections { section.provide(&values) }
        return values
    }

    mutating func readAddedSections(
        at position: SectionPosition, _ reader: ConfigurationReader, environment: [String: String]
    ) {
        for type in reader.addedSections.types where type.position == position {
            let section = type.init(reading: reader, after: self, environment: environment)
            added.sections.append(section)
        }
    }
}
