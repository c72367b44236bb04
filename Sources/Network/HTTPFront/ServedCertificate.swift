import NIOCore
import NIOPosix
import NIOSSL

/// The certificate that a server actually presents, which may differ from the one in its files.
public struct ServedCertificate: Sendable, Equatable {
    /// The expiry time in seconds since 1970.
    public let expiry: Int
    /// The DER encoding, for comparing certificates.
    public let der: [UInt8]

    /// The DER encodings of the CA certificates that the server sent with it.
    public let issuers: [[UInt8]]

    public static func == (left: Self, right: Self) -> Bool { left.der == right.der }

    private init(_ certificate: NIOSSLCertificate, issuers: [NIOSSLCertificate] = []) throws {
        self.issuers = try issuers.map { try $0.toDERBytes() }
        expiry = Int(certificate.notValidAfter)
        der = try certificate.toDERBytes()
    }

    /// Connects to a server only to obtain its certificate, which is not verified.
    /// - Parameter serverName: the DNS name to ask for (SNI).
    public init(of host: String, port: Int, serverName: String? = nil, timeout: Duration = .seconds(5))
        async throws
    {
        var configuration = TLSConfiguration.makeClientConfiguration()
        // Parsing the system's CAs takes longer than the connection, and they are not used.
        configuration.trustRoots = .certificates([])
        let context = try NIOSSLContext(configuration: configuration)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let shown = loop.makePromise(of: (NIOSSLCertificate, [NIOSSLCertificate]).self)
        let wait = TimeAmount(timeout)
        let late = loop.scheduleTask(in: wait) { shown.fail(ChannelError.connectTimeout(wait)) }
        ClientBootstrap(group: loop).connectTimeout(wait)
            .channelInitializer { channel in
                // Fail if the server closes the connection before it presents a certificate.
                channel.closeFuture.whenComplete { _ in shown.fail(ChannelError.eof) }
                return channel.eventLoop.makeCompletedFuture {
                    let handler = try NIOSSLClientHandler(context: context, serverHostname: serverName) {
                        certificates, verdict in
                        if let own = certificates.first {
                            shown.succeed((own, Array(certificates.dropFirst())))
                        }
                        verdict.succeed(.certificateVerified)
                    }
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .connect(host: host, port: port)
            .whenComplete { result in
                switch result {
                case .failure(let error): shown.fail(error)
                case .success(let channel):
                    shown.futureResult.whenComplete { _ in channel.close(promise: nil) }
                }
            }
        let (certificate, issuers) = try await shown.futureResult.get()
        late.cancel()
        try self.init(certificate, issuers: issuers)
    }

    /// Reads the certificate from the configured file.
    /// - Throws: `TLSSettingsError`.
    public init(_ settings: TLSSettings) throws { try self.init(try settings.certificate) }
}
