/// The thresholds and timeouts of `PullPlan`, and the limits for verifying a cached file before it is sent.
public struct TransferPolicy: Sendable {
    /// A transfer continues after its last reader has left if fewer than this many bytes are missing.
    public var finishLimit: Int64 = 64 << 20
    /// A range within this many bytes of the contiguous prefix waits for the main transfer at any speed,
    /// because a separate request would hardly be faster.
    package static let nearby: Int64 = 256 * 1024

    /// A range that the main transfer will reach within this time waits for it.
    public var nearFront: Duration = .seconds(1)
    /// How long a parked transfer waits for a new reader before its bytes are discarded.
    public var parkedFor: Duration = .seconds(600)
    /// The maximum number of parked transfers. The oldest is abandoned to make room for a new one.
    public var parkedAtMost = 16

    /// When verification is due, a cached file up to this size, in bytes, is verified before any of it is
    /// sent. A larger file is verified while it is sent, because clients would notice the wait.
    public var comparedFirst = Self.comparedFirst
    package static let comparedFirst: Int64 = 32 << 20
    /// How long the response for a larger file without piece states still waits for verification. A fast disk reads
    /// most files in this time.
    public var verificationTimeout: Duration = .milliseconds(250)

    /// The successive pauses before all sources of a digest-named body are retried after all have failed.
    /// Once a response has begun, any progress restarts the sequence. The same applies to other bodies, for
    /// the same source under its strong validator.
    public var retryPauses: [Duration] = [.milliseconds(300), .seconds(1), .seconds(3)]
    /// How long after the first request for such a body unreachable sources are still retried.
    public var outageTimeout: Duration = .seconds(2)
    /// How long a download waits for an unreachable upstream, counted from the last bytes received. WAN
    /// outages can last minutes, and clients seldom resume. This is below the 5 minutes after which
    /// containerd aborts a stalled transfer.
    public var retryWindow: Duration = .seconds(240)

    public init() {}
}
