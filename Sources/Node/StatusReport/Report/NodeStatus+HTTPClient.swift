extension NodeStatus {
    /// A client that uses plain HTTP although the node offers HTTPS.
    package struct HTTPClient: Sendable, Codable, Equatable {
        package var address: String
        /// The number of open connections.
        package var connections: Int
        package var lastSeenSeconds: Int

        package init(address: String, connections: Int, lastSeenSeconds: Int) {
            (self.address, self.connections, self.lastSeenSeconds) = (address, connections, lastSeenSeconds)
        }
    }
}
