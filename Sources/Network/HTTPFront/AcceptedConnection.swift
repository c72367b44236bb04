import Glibc
import NIOCore

/// A connection owned by an acceptor, with the state that an event loop needs to take it over.
package struct AcceptedConnection: Sendable {
    /// Work that the acceptor started and the event loop must finish.
    package indirect enum Begun: Sendable {
        /// A request was read, but its response cannot be sent immediately.
        case answer(Exchange, Answer)
        /// The socket accepted only part of a response.
        case rest(ByteBuffer, closes: Bool)
        /// The write side has been shut down, and the client has yet to close its side.
        case end
    }

    enum Transport {
        /// The server offers TLS, and no byte has arrived yet.
        case unknown
        case tls
        case plain
        /// Plain HTTP although the server offers TLS.
        case plainByChoice
        /// The head of a CONNECT request is arriving.
        case connect

        /// Whether an event loop cannot take over the connection yet.
        var isUndecided: Bool { self == .unknown || self == .connect }
    }

    var transport = Transport.plain
    var connect = ConnectParser()
    /// Set if TLS follows a CONNECT request.
    var tunnel: Tunnel?
    /// Set if the client has asked for a reserved server name.
    var reserved: ReservedIdentity?
    /// The start of the TLS handshake, if the acceptor has read it.
    var hello: ByteBuffer?
    let descriptor: CInt
    let address: SocketAddress?
    let slot: ConnectionSlot
    let came: NIODeadline
    var reader: RequestReader
    /// The number of requests served.
    var served = 0
    var begun: Begun?

    package init(
        descriptor: CInt, address: SocketAddress?, slot: ConnectionSlot, came: NIODeadline,
        reader: RequestReader, begun: Begun? = nil
    ) {
        self.descriptor = descriptor
        self.address = address
        self.slot = slot
        self.came = came
        self.reader = reader
        self.begun = begun
    }
}

extension SocketAddress {
    /// Returns 127.0.0.1 for the client of a Unix socket, and nil for any other address that is not an IP address.
    init?(_ storage: sockaddr_storage) {
        let address: SocketAddress? = withUnsafeBytes(of: storage) { bytes in
            switch CInt(storage.ss_family) {
            case AF_INET: SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self), host: "")
            case AF_INET6: SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self), host: "")
            case AF_UNIX: try? SocketAddress(ipAddress: "127.0.0.1", port: 0)
            default: nil
            }
        }
        guard let address else { return nil }
        self = address
    }
}
