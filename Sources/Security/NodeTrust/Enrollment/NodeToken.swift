import Support

/// The text that `edgenode setup --add-node` prints. It has the fields of a site token, and another prefix.
package struct NodeToken: Sendable {
    package static let prefix = "edgenode-office-"

    package let fields: SiteToken

    package init(_ fields: SiteToken) { self.fields = fields }

    package init(parsing text: String) throws(CommandFailure) {
        guard
            let fields = PastedToken.parse(
                text, prefix: Self.prefix,
                with: { try? SiteToken(parsing: SiteToken.prefix + $0.dropFirst(Self.prefix.count)) })
        else {
            throw CommandFailure(
                .usage, "the token is incomplete, mistyped or from a later release; copy it again")
        }
        self.fields = fields
    }

    package var text: String { Self.prefix + fields.text.dropFirst(SiteToken.prefix.count) }
}
