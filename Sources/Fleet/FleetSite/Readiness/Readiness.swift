import OCI
import Support

/// A node's answer to whether the revision with some images is complete (docs/fleet/rollouts.md).
package struct Readiness: Codable, Sendable {
    package enum State: String, Codable, Sendable {
        case complete
        /// A newer revision is active, and the images are still stored at the site.
        case superseded
        case waiting
        /// No revision that the node knows has the images.
        case unknown
        /// Only an operator or another revision can make the images available.
        case failed
        case notEnrolled = "not_enrolled"
    }

    package let state: State
    /// Nil if the node knows no revision with the images, or has kept no record of its number.
    package let revision: Int?
    package let message: String

    init(_ state: State, revision: Int? = nil, _ message: String) {
        self.state = state
        self.revision = revision
        self.message = message
    }

    package var isReady: Bool { state == .complete || state == .superseded }
}

/// The question that `Readiness` answers.
package struct ReadinessQuery: Sendable {
    package static let path = "/api/v1/fleet/ready"
    private static let imageLimit = 32

    let rollout: String
    let images: [ImageReference]
    /// Whether the site's other nodes that are online count too.
    var includesNeighbors: Bool
    /// False if a client node asks for a caller that may not pull private images there.
    var includesPrivate = true

    package init(rollout: String, images: [String], includesNeighbors: Bool) throws(CommandFailure) {
        guard !rollout.isEmpty, (1...Self.imageLimit).contains(images.count) else {
            throw CommandFailure(.usage, "specify a rollout and 1 to \(Self.imageLimit) of its images")
        }
        self.rollout = rollout
        self.includesNeighbors = includesNeighbors
        self.images = try images.map { text throws(CommandFailure) in
            do { return try ImageReference(parsing: text) } catch {
                throw CommandFailure(.usage, "invalid image \(QuotedText(text)): \(error)")
            }
        }
    }

    /// The path and query of the request.
    package var target: String { "\(Self.path)?\(fields)" }

    var fields: String {
        "rollout=\(PercentEncoding.encodeQuery(rollout))"
            + images.map { "&image=\(PercentEncoding.encodeQuery("\($0)"))" }.joined()
            + (includesNeighbors ? "&all-nodes=true" : "") + (includesPrivate ? "" : "&private=false")
    }
}
