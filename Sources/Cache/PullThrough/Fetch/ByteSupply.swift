import Upstream

/// A way to get the bytes of a body: a server's stream, a range, pieces from peers, a neighbor's unfinished download, a
/// delta or missing chunks. A supply knows only its sink. `PullPlan` decides when it runs.
package protocol ByteSupply: Sendable {
    /// Writes bytes to the sink until this supply has no more. After a cancellation or an error, it may be run again,
    /// and continues where the sink is then.
    /// - Throws: `UpstreamFailure` or `PeerTransferFailure` if the sender fails, and the errors of the sink.
    func run(into sink: DownloadSink) async throws
}
