import HTTPFront
import StatusReport
import Support

/// What the fleet adds to the pages at `/` and to `/metrics`.
package protocol StatusAdditions: Sendable {
    /// Returns nil if the query selects none of the added pages.
    func page(_ fields: QueryFields, for viewer: StatusViewer) async throws(PageNotFound) -> Page?

    /// - Parameter node: the status as the viewer may see it.
    func sections(of node: NodeStatus, _ order: Table.Order, for viewer: StatusViewer) async -> AddedSections

    /// The present values.
    var metrics: [any Metric] { get }
}

package struct PageNotFound: Error {
    let message: String

    package init(message: String) { self.message = message }
}

/// The HTML that is added to the status page, in the order of the page.
package struct AddedSections: Sendable {
    /// If there is one, it is the page's headline.
    package var banner = ""
    /// Follows the alarms.
    package var overview = ""
    /// The first sections about the node itself.
    package var activity = ""
    /// The content of the section "Client nodes".
    package var clientNodes = ""
    /// Whether the overview has a figure for the saved traffic, which replaces the node's own.
    package var showsSavings = false

    package init() {}
}
