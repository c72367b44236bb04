import FetchPlanning
import Support

/// A sender that has agreed to supply the bytes of a body.
package enum SupplyOffer: Sendable, Equatable {
    case server(Server)
    case peers(Peers)
    case partial(Partial)

    /// The response of a bucket, a parent or an upstream.
    package struct Server: Sendable, Equatable {
        package enum Delta: Sendable {
            case none
            /// The server sends a delta, and no plain bytes unless the delta fails.
            case alone
            /// The plain bytes may be faster than the delta, and are arriving.
            case paced
        }

        package var name = ""
        /// The offset of the first byte.
        package var offset: Int64
        package var total: Int64?
        package var validator: String?
        /// The end of the response, if it only fills a gap between bytes that the download has.
        package var gapEnd: Int64?
        package var isNode = false
        package var delta = Delta.none
        /// Whether neighbors have unfinished downloads, whose bytes follow the gap.
        package var hasPartials = false

        package init(offset: Int64 = 0, total: Int64? = nil, validator: String? = nil) {
            self.offset = offset
            self.total = total
            self.validator = validator
        }
    }

    /// Peers that have the body or are fetching it.
    package struct Peers: Sendable, Equatable {
        package var size: Int64?
        package var digest: Digest?
        /// Whether this node has its zone's lease, so that its neighbors wait for it.
        package var isLeased: Bool
        /// Whether the first peer is in another zone.
        package var isRemote = false
        /// The first peer as a source; nil if no server may replace the peers.
        package var estimate: SourceEstimate?
        /// Set if the first peer fetches the body for another zone, or has just done so.
        package var following: Following?
        /// The servers that are likely to send the same bytes.
        package var rivals: [SourceID] = []
        /// Whether a delta or missing chunks might replace the plain bytes.
        package var mayRebuild = false
        /// Whether neighbors have unfinished downloads, whose bytes come first.
        package var hasPartials = false

        package init(size: Int64?, digest: Digest?, isLeased: Bool = false) {
            self.size = size
            self.digest = digest
            self.isLeased = isLeased
        }
    }

    package struct Following: Sendable, Equatable {
        /// The bytes that may be on their way through the zones ahead.
        package let lag: Int64
        /// Whether the upstream's bytes would take the same links.
        package let sharesLinks: Bool

        package init(lag: Int64, sharesLinks: Bool) {
            self.lag = lag
            self.sharesLinks = sharesLinks
        }
    }

    /// A neighbor's unfinished download.
    package struct Partial: Sendable, Equatable {
        package let estimate: SourceEstimate
        /// The number of its bytes that this node lacks.
        package let count: Int64
        /// The servers that may replace the neighbor.
        package let rivals: [SourceID]

        package init(estimate: SourceEstimate, count: Int64, rivals: [SourceID]) {
            self.rivals = rivals
            self.estimate = estimate
            self.count = count
        }
    }
}
