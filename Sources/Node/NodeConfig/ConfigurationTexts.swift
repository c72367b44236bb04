/// A node's own settings as they were read, before parsing. A node that restarts itself keeps them, because someone may
/// be editing the files.
package struct ConfigurationTexts: Codable, Sendable, Equatable {
    struct DropIn: Codable, Sendable, Equatable {
        let file: String
        let text: String
    }

    /// Nil if the defaults apply.
    package let file: String?
    let main: String
    let dropIns: [DropIn]
    let environment: [String: String]

    /// Parses the settings with the enrollment and the distributed settings that the data directory has now. Blocks.
    package func parse(sections: SectionList = .installed) throws(ConfigurationError)
        -> NodeConfiguration.Parsed
    {
        try NodeConfiguration.parse(
            main, environment: environment, file: file, dropIns: dropIns.map { ($0.file, $0.text) },
            sections: sections,
            enrollment: { (data: String) throws(ConfigurationError) in
                try SiteEnrollment.readValid(in: data, sections: sections)
            }, client: ClientEnrollment.read
        ).withSavedSettings()
    }
}

extension NodeConfiguration {
    /// Nil unless the configuration was parsed from text.
    package var texts: ConfigurationTexts? { source?.texts }
}
