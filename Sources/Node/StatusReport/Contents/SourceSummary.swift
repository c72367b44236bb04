/// A source of content with its measurements, as `edgenode peers` and `why` show it.
package struct SourceSummary: Codable, Sendable, Equatable {
    /// `neighbor`, `other_zone`, `bucket`, `parent` or `upstream`.
    package var kind: String
    /// A member's display name or short key, or the name of a server.
    package var name: String
    /// A member's key.
    package var node: String?
    package var zone: String?
    /// The round trip to a member, or the time until a server began its last response, in milliseconds.
    package var rtt: Double?
    /// Bytes per second; nil without a recent measurement.
    package var rate: Double?
    /// The seconds since the rate was measured.
    package var age: Double?
    /// What decides the source's place besides its speed: `failed_recently`, `zone_order`, `metered`, `limited`,
    /// `fast_enough` or `outpaces`.
    package var rule: String?
    /// The bytes that the source has sent of one layer or zip.
    package var bytes: Int64?

    package init(kind: String, name: String) { (self.kind, self.name) = (kind, name) }
}

/// Where a layer or a module zip has come from, or where it would come from.
package struct FetchExplanation: Codable, Sendable, Equatable {
    /// A layer's digest, `zip`, or `image` for the layers of an image whose manifest is not cached.
    package var name: String
    package var size: Int64?
    package var cached: Bool
    /// The sources that have sent bytes, the largest share first. Nil if the node no longer knows them.
    package var senders: [SourceSummary]?
    /// `delta` or `chunks` if the senders have sent less than the content.
    package var method: String?
    /// The reason for the choice as a fixed word, and as a sentence.
    package var reason: String?
    package var explanation: String?
    /// For content that is not cached, the sources in the order in which they would be asked.
    package var order: [SourceSummary]?

    package init(name: String, size: Int64?, cached: Bool) {
        (self.name, self.size, self.cached) = (name, size, cached)
    }
}
