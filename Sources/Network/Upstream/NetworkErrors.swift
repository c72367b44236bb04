import AsyncHTTPClient
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import Support

// Messages for the errors of the networking libraries. They apply in every target; see `LibraryError`.

extension IOError: LibraryError {
    package var readableMessage: String { ErrorMessage.system(errnoCode) }
}

extension ChannelError: LibraryError {
    package var readableMessage: String {
        switch self {
        case .connectTimeout: "connection timed out"
        case .ioOnClosedChannel, .alreadyClosed, .outputClosed, .inputClosed, .eof: "connection closed"
        case .writeMessageTooLarge: "message too large"
        case .writeHostUnreachable: "host unreachable"
        default: "network error"
        }
    }
}

extension EventLoopError: LibraryError {
    package var readableMessage: String {
        self == .cancelled ? CancellationError().readableMessage : "networking has shut down"
    }
}

extension NIOConnectionError: LibraryError {
    package var readableMessage: String {
        connectionErrors.first.map { "\($0.error)" } ?? "cannot resolve \(host)"
    }
}

extension SocketAddressError: LibraryError {
    package var readableMessage: String {
        switch self {
        case .unknown(let host, _): "cannot resolve \(host)"
        case .unsupported: "unsupported address type"
        case .unixDomainSocketPathTooLong: "socket path too long"
        case .failedToParseIPString(let text): "\"\(text)\" is not an IP address"
        }
    }
}

extension SocketAddressError.UnknownHost: LibraryError {
    package var readableMessage: String { "cannot resolve \(host): \(errorDescription)" }
}

extension NIOTooManyBytesError: LibraryError {
    package var readableMessage: String { "response body too large" }
}

extension HTTPParserError: LibraryError {
    package var readableMessage: String {
        switch self {
        case .invalidEOFState, .closedConnection: "connection closed in the middle of an HTTP message"
        case .headerOverflow: "HTTP headers too large"
        case .invalidContentLength, .unexpectedContentLength: "invalid Content-Length"
        case .invalidChunkSize: "invalid chunk size"
        default: "malformed HTTP message"
        }
    }
}

extension HTTPClientError: LibraryError {
    package var readableMessage: String {
        switch self {
        case .cancelled: CancellationError().readableMessage
        case .deadlineExceeded: "request timed out"
        case .remoteConnectionClosed: "connection closed by the server"
        default:
            // Sentence case becomes lower case; a leading acronym such as TLS stays.
            shortDescription.dropFirst().first?.isLowercase == true
                ? shortDescription.prefix(1).lowercased() + String(shortDescription.dropFirst())
                : shortDescription
        }
    }
}

extension NIOSSLError: LibraryError {
    package var readableMessage: String {
        if let reason = TLSFailure.words(self) { return reason }
        return switch self {
        case .uncleanShutdown, .shutdownFailed, .writeDuringTLSShutdown: "TLS connection closed unexpectedly"
        case .failedToLoadCertificate: "failed to load the certificate"
        case .failedToLoadPrivateKey: "failed to load the private key"
        case .noSuchFilesystemObject: "certificate or key file not found"
        case .noCertificateToValidate, .unableToValidateCertificate: "failed to verify the TLS certificate"
        default: "TLS error"
        }
    }
}

extension NIOSSLExtraError: LibraryError {
    package var readableMessage: String { TLSFailure.words(self) ?? "invalid TLS server name or settings" }
}

extension BoringSSLError: LibraryError {
    package var readableMessage: String {
        // "error:10000410:SSL routines:OPENSSL_internal:SSLV3_ALERT_HANDSHAKE_FAILURE at ..."
        let code = String(describing: self).split(separator: "OPENSSL_internal:").dropFirst().first
        guard let reason = code?.prefix(while: { $0.isLetter || $0.isNumber || $0 == "_" }) else {
            return "TLS error"
        }
        return "TLS error: " + reason.lowercased().replacing("_", with: " ")
    }
}
