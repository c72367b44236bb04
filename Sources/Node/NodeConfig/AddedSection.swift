import Gossip
import OCI

/// A section that a layer above the cache adds to the configuration. Without that layer, its table is unknown.
package protocol AddedSection: ConfigurationSection, Sendable {
    static var position: SectionPosition { get }
    /// Whether the section is an array of tables.
    static var isList: Bool { get }
    /// Whether the section's layer accepts pushes. Hosted tables and `push` keys are errors unless one does.
    static var enablesHosting: Bool { get }

    /// The value in a configuration that was parsed without this section.
    init()

    /// - Parameter earlier: has the sections before `position`.
    init(reading reader: ConfigurationReader, after earlier: NodeConfiguration, environment: [String: String])

    /// Sets the values that the cache needs from this section.
    func provide(_ values: inout ProvidedValues)

    /// Returns what the enrollment of a site's node or of a client node puts on top of this section.
    func layer(for site: NodeMode.Site) -> SectionLayer?
}

extension AddedSection {
    package static var isList: Bool { false }
    package static var enablesHosting: Bool { false }
    package func provide(_ values: inout ProvidedValues) {}
    package func layer(for site: NodeMode.Site) -> SectionLayer? { nil }
}

/// The place of an added section among those of the cache, in `Parsed.names` and in a `ReloadReport`.
package enum SectionPosition: Sendable {
    /// Read after `[registry]`, and reported after `[store]`.
    case storage
    /// Read and reported after `[keep]`.
    case site
    /// Read after `[[policy]]`, and reported after `[[sumdb]]`.
    case content
}

/// What the cache knows of the added sections. The defaults apply in a program without them.
package struct ProvidedValues: Sendable {
    /// The platforms of the images that the node keeps. Never empty.
    package var platforms = [Platform.ofThisMachine]
    /// Empty if the site has no name.
    package var siteName = ""
    package var siteLabels: [String] = []
    /// The keys whose signatures the site's client nodes trust.
    package var signers: [NodeID] = []
    /// The time between two contacts with the parent that the node has enrolled with.
    package var contactInterval = Duration.seconds(30)
    /// Whether distributed settings apply.
    package var acceptsSettings = false
    /// Whether distributed settings may have the scope `unrestricted`.
    package var hasUnrestrictedSettings = false
    /// Whether the node stores content in a bucket, with its own credentials.
    package var hasBucket = false
    package var secrets: [SectionSecret] = []
}

/// A file with a token that an added section names. The node reads and watches it like its other secrets.
package struct SectionSecret: Sendable {
    /// The name of the parsed value in `NodeSecrets.added`.
    package let name: String
    /// The key that names the file.
    package let key: String
    package let file: String
    package let parse: @Sendable (String) throws(InvalidSetting) -> any Sendable

    package init(
        name: String, key: String, file: String,
        parse: @escaping @Sendable (String) throws(InvalidSetting) -> any Sendable
    ) {
        self.name = name
        self.key = key
        self.file = file
        self.parse = parse
    }
}
