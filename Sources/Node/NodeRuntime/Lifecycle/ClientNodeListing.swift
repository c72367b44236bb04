/// A cluster's client nodes, in the two forms that `edgenode peers` prints.
package struct ClientNodeListing: Sendable {
    package let json: any Encodable & Sendable
    package let lines: [String]

    package init(json: any Encodable & Sendable, lines: [String]) {
        self.json = json
        self.lines = lines
    }
}
