internal import Glibc
package import Gossip
internal import NIOCore

/// The identity that this node presents to peers, and the membership check that a session needs.
package struct SessionIdentity: Sendable {
    package typealias MembershipCheck =
        @Sendable (CertifiedMemberRecord, _ dialed: Endpoint?) async -> Result<Trust.Admission, TrustError>

    package let credentials: ClusterCredentials
    /// Returns the certified record that this node presents.
    package let certifiedRecord: @Sendable () -> CertifiedMemberRecord
    /// Decides whether the other side is a member.
    package let admit: MembershipCheck
    /// Takes a step of `ClusterKeyring` that a peer has sent.
    package var rotate: @Sendable ([UInt8]) -> Void = { _ in }
    /// The generation of the cluster secret with which to dial.
    var generation = 0

    package init(
        credentials: ClusterCredentials, certifiedRecord: @escaping @Sendable () -> CertifiedMemberRecord,
        admit: @escaping MembershipCheck
    ) {
        (self.credentials, self.certifiedRecord, self.admit) = (credentials, certifiedRecord, admit)
    }
}

/// The timeouts and limits of a session.
package struct SessionLimits: Sendable {
    /// The timeout for the first authentic message, which a dialing member sends immediately: two round trips
    /// on a slow link.
    package var greetingTimeout: Duration = .seconds(2)
    /// The timeout for the rest of the handshake.
    package var handshakeTimeout: Duration = .seconds(5)
    /// A session is closed after this long without a call.
    package var idleTimeout: Duration = .seconds(90)
    /// A peer with outstanding calls that sends nothing for this long is considered down, or unreachable over
    /// this connection.
    package var silenceTimeout: Duration = .seconds(3)
    /// The maximum number of concurrent calls from one peer; further calls get a busy reply.
    package var callsAtOnce = 64
    /// The maximum number of concurrent content responses to all peers.
    package var streamsAtOnce = 64
    /// The upload limit across all peers in bytes per second; 0 means unlimited.
    package var uploadRate: Int64 = 0

    package init() {}
}

extension SessionLimits {
    /// The time in milliseconds after which the kernel closes a connection whose data is not acknowledged.
    /// The default of 15 minutes would keep unsent data in memory.
    static let userTimeout = 30_000
    /// The idle timeout of a session that carries gossip's datagrams. Pings between zones are minutes apart,
    /// and a handshake for each would multiply their cost.
    static let tunnelIdleTimeout = Duration.seconds(600)
}

extension NIOBSDSocket.Option {
    /// TCP_USER_TIMEOUT, see tcp(7).
    static let userTimeout = NIOBSDSocket.Option(rawValue: TCP_USER_TIMEOUT)
}
