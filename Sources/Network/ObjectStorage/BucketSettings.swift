import Upstream

/// The `[bucket]` section.
package struct BucketSettings: Sendable, Equatable {
    package enum Addressing: String, Sendable, CaseIterable {
        /// `path` with an endpoint or a dot in the bucket's name, and otherwise `host`.
        case auto
        case path, host
    }

    /// What happens to a push that the bucket does not take.
    package enum Outage: String, Sendable, CaseIterable { case fail, queue }

    /// Nil if the node has no bucket.
    package var location: BucketLocation?
    /// Nil for Amazon S3.
    package var endpoint: UpstreamURL?
    package var region = "us-east-1"
    package var addressing = Addressing.auto
    package var whenUnreachable = Outage.fail
    package var poll = Duration.seconds(2)
    /// How long cached layers stay in the bucket; zero if they are not stored there.
    package var cacheFor = Duration.zero
    /// How long a blob that nothing needs is kept after its last upload.
    package var collectAfter = Duration.seconds(86_400)

    package init() {}
}

/// A bucket and a prefix in it, written `s3://bucket/prefix`.
package struct BucketLocation: Sendable, Equatable, CustomStringConvertible {
    package static let scheme = "s3://"
    package static let syntax =
        "specify s3://BUCKET or s3://BUCKET/PREFIX, with only letters, digits, '.', '-', '_' and '/'"

    let bucket: String
    /// Empty, or ends with a slash.
    let prefix: String

    package init?(_ text: String) {
        let parts = text.dropFirst(Self.scheme.count).split(separator: "/")
        guard text.hasPrefix(Self.scheme), text.utf8.count <= 512, let first = parts.first,
            parts.allSatisfy({ part in
                part.contains { $0 != "." }
                    && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) }
            })
        else { return nil }
        (bucket, prefix) = (String(first), parts.dropFirst().map { $0 + "/" }.joined())
    }

    package var description: String { Self.scheme + "\(bucket)/\(prefix)".dropLast() }
}
