import CCipher

/// A time-stamp response (RFC 3161).
package enum SignedTimestamp {
    /// Returns the time, in seconds since 1970, if the authority has signed it for `data`.
    /// - Parameter chain: the authority's certificates, with the root last.
    package static func time(in der: [UInt8], of data: [UInt8], chain: [Certificate]) -> Int? {
        defer { ERR_clear_error() }
        guard let response = Libcrypto.parse(der, { d2i_TS_RESP(nil, $0, $1) }) else { return nil }
        let others = crypto_certificates_new()
        defer {
            crypto_certificates_free(others)
            TS_RESP_free(response)
        }
        var parts = tm()
        guard let root = chain.last, let info = TS_RESP_get_tst_info(response),
            ASN1_TIME_to_tm(TS_TST_INFO_get_time(info), &parts) == 1
        else { return nil }
        for certificate in chain { crypto_certificates_push(others, certificate.handle) }
        let time = timegm(&parts)
        return withExtendedLifetime(chain) {
            crypto_verify_timestamp(response, data, Int32(data.count), root.handle, others, time)
        } == 1 ? time : nil
    }
}
