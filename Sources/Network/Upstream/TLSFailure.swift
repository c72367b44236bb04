import NIOSSL

/// Readable messages for failed TLS handshakes. Clients display them to users.
package enum TLSFailure {
    package static let untrusted =
        "the TLS certificate has expired or is not signed by a trusted CA"

    /// - Returns: The message, or nil if `error` is not a TLS handshake failure.
    package static func words(_ error: any Error) -> String? {
        if let error = error as? NIOSSLExtraError {
            return error == .failedToValidateHostname ? "the TLS certificate is for another host" : nil
        }
        guard case .handshakeFailed(let cause)? = error as? NIOSSLError else { return nil }
        let text = String(describing: cause)
        if text.contains("CERTIFICATE_VERIFY_FAILED") { return untrusted }
        if text.contains("WRONG_VERSION_NUMBER") { return "the server does not use TLS" }
        if text.contains("EOF") { return "the server closed the connection during the TLS handshake" }
        // "error:10000410:SSL routines:OPENSSL_internal:SSLV3_ALERT_HANDSHAKE_FAILURE at ..."
        let reason = text.split(separator: "OPENSSL_internal:").dropFirst().first?.prefix { $0 != " " }
        return "the TLS handshake failed"
            + (reason.map { ": " + $0.lowercased().replacing("_", with: " ") } ?? "")
    }
}
