import Support

/// The platforms for which one build of a tag can be pulled without the upstream. It decides which build an outage serves.
/// Nil stands for an image or artifact that names no platform.
package struct PullablePlatforms: Sendable {
    /// The manifests of the platforms that lack at most their attestations.
    private var runnable: [Platform?: [Digest]] = [:]
    private var whole: Set<Platform?> = []
    private var listed: Set<Platform?> = []

    package init(_ lists: [ImageParts], having has: (ImageParts.Part) -> Bool) {
        for list in lists {
            listed.insert(list.platform)
            guard list.isRunnable(having: has) else { continue }
            runnable[list.platform] = list.digests(.manifest)
            if list.isWhole(having: has) { whole.insert(list.platform) }
        }
    }

    /// Whether no client can pull the build.
    package var isEmpty: Bool { runnable.isEmpty }

    /// Whether some platform can be pulled, and none of those lacks its attestation.
    package var isWhole: Bool { !isEmpty && whole.count == runnable.count }

    /// Returns whether an older build serves a client better than this one. For the sake of an attestation, it must be
    /// whole for every platform that this one runs on.
    package func yields(to older: PullablePlatforms, needingAttestations: Bool) -> Bool {
        if isEmpty { return !older.isEmpty }
        return needingAttestations && !isWhole && older.whole.isSuperset(of: runnable.keys)
    }

    /// Returns whether this build can be pulled by every machine that it is made for and that can pull `older`.
    package func replaces(_ older: PullablePlatforms, needingAttestations: Bool) -> Bool {
        if older.isEmpty { return true }
        return !isEmpty && listed.intersection(older.runnable.keys).isSubset(of: runnable.keys)
            && !yields(to: older, needingAttestations: needingAttestations)
    }

    /// Returns whether this build has the same images as `older`, but lacks their new attestations.
    package func isLesserRebuild(of older: PullablePlatforms) -> Bool {
        yields(to: older, needingAttestations: true) && runnable.allSatisfy { older.runnable[$0] == $1 }
    }
}
