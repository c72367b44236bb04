package import FetchPlanning

/// What a node knows about a body when it looks for the next source.
package struct SourceSearch: Sendable {
    /// The ranges that this node already has.
    package var present: [Range<Int64>] = []
    /// The bytes that are missing, if the size is known.
    package var missing: Int64?
    /// The holders in this zone have failed to deliver the body.
    package var localZoneFailed = false
    /// The holders in this zone have turned out to be much slower than a server.
    package var localZoneIsSlow = false
    /// The bucket, the parent or the upstream, if they may be preferred to holders.
    package var servers: [SourceEstimate] = []

    package init() {}
}
