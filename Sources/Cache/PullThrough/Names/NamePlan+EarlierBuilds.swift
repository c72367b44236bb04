/// Decides when a tag whose image the zone lacks gives an earlier build instead (docs/reference/registries.md, "The
/// previous build").
extension NamePlan {
    /// Why the missing parts of a tag's image cannot be fetched.
    package enum Hindrance: Sendable, Equatable {
        /// Upstream gives no response, or refuses everybody.
        case upstreamDown
        /// Upstream responds, but fails to deliver.
        case undelivered(DeliveryObstacle)

        /// Returns nil if nothing shows that the parts cannot be fetched. A slow upstream is no hindrance: the new image's
        /// download may be saturating the link.
        /// - Parameters:
        ///   - isUnusable: whether the tag could not be revalidated, and no other request would succeed either.
        ///   - isPaused: whether a rate limit pauses all requests.
        ///   - obstacles: the latest failures of the image's parts.
        package init?(isUnusable: Bool, isPaused: Bool, obstacles: [DeliveryObstacle]) {
            if isUnusable, !isPaused {
                self = .upstreamDown
                return
            }
            guard let worst = (obstacles + (isUnusable ? [.rateLimit] : [])).max() else { return nil }
            self = .undelivered(worst)
        }
    }

    /// The image that a tag points to.
    package struct Build: Sendable, Equatable {
        package enum Origin: Sendable { case upstream, peers, imported }

        package var origin: Origin
        /// How long upstream had been confirming the image when the hindrance began.
        package var confirmedFor: Duration

        package init(origin: Origin, confirmedFor: Duration) {
            self.origin = origin
            self.confirmedFor = confirmedFor
        }
    }

    package enum EarlierBuild: Sendable, Equatable {
        /// The last whole image that the tag pointed to on this node.
        case previous
        /// Another image that a trusted neighbor has under the tag.
        case ofNeighbor
    }

    /// Returns where to look for an image to serve in place of `build`, if that cannot be pulled from the zone.
    package static func earlierBuilds(
        replacing build: Build, because hindrance: Hindrance, for audience: Audience
    ) -> [EarlierBuild] {
        guard build.origin != .imported else { return [] }
        // Once upstream has confirmed a tag again, machines probably run its image. The failure of a part, however, shows
        // only some time into the first pull.
        var newFor = Duration.seconds(1)
        if case .undelivered(let obstacle) = hindrance {
            guard audience.takesEarlierBuild(after: obstacle) else { return [] }
            newFor = .seconds(600)
        }
        let own: [EarlierBuild] = build.origin == .upstream ? [.previous] : []
        return build.confirmedFor < newFor ? own + [.ofNeighbor] : own
    }
}

extension NamePlan.Audience {
    /// Returns whether an earlier build is better than an error, for a tag that is known to have moved.
    package func takesEarlierBuild(after obstacle: DeliveryObstacle) -> Bool {
        switch obstacle {
        case .outage: self != .prefetch
        // A client that falls back may have a quota of its own.
        case .rateLimit: self == .client
        case .blocked: false
        }
    }
}
