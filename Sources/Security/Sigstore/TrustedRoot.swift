import Certificates

import struct FoundationEssentials.Data
import struct FoundationEssentials.Date

/// A Sigstore `trusted_root.json`: the certificate authorities, logs and time-stamp authorities, each with its period.
package struct TrustedRoot: Sendable {
    struct Log: Sendable {
        let id: [UInt8]
        let key: PublicKey
        /// Seconds since 1970.
        let period: ClosedRange<Int>
    }

    struct Authority: Sendable {
        /// With the root last.
        let chain: [Certificate]
        let period: ClosedRange<Int>
    }

    private struct Document: Decodable {
        struct Period: Decodable { var start: String, end: String? }
        struct Key: Decodable { var rawBytes: Data, validFor: Period }
        struct Log: Decodable { var publicKey: Key, logId: LogID }
        struct Authority: Decodable { var certChain: CertificateChain, validFor: Period }

        var tlogs: [Log]?, ctlogs: [Log]?
        var certificateAuthorities: [Authority], timestampAuthorities: [Authority]?
    }

    let logs: [Log]
    let certificateLogs: [Log]
    let authorities: [Authority]
    let timestampAuthorities: [Authority]

    /// Skips logs whose keys have an obsolete format.
    package init(parsing bytes: [UInt8]) throws {
        func seconds(_ text: String) throws -> Int {
            let date =
                (try? Date(text, strategy: .iso8601))
                ?? (try? Date.ISO8601FormatStyle(includingFractionalSeconds: true).parse(text))
            guard let date else { throw SignatureError("the trusted root has an invalid time") }
            return Int(date.timeIntervalSince1970)
        }
        func period(_ text: Document.Period) throws -> ClosedRange<Int> {
            let (start, end) = (try seconds(text.start), try text.end.map(seconds) ?? .max)
            guard start <= end else { throw SignatureError("the trusted root has an empty period") }
            return start...end
        }
        func log(_ log: Document.Log) throws -> Log? {
            try (try? PublicKey(der: Array(log.publicKey.rawBytes))).map {
                Log(id: Array(log.logId.keyId), key: $0, period: try period(log.publicKey.validFor))
            }
        }
        func authority(_ text: Document.Authority) throws -> Authority {
            Authority(
                chain: try text.certChain.certificates.map { try Certificate(der: Array($0.rawBytes)) },
                period: try period(text.validFor))
        }
        let document: Document = try decode(bytes, as: "trusted root")
        (logs, certificateLogs) = (
            try (document.tlogs ?? []).compactMap(log), try (document.ctlogs ?? []).compactMap(log)
        )
        authorities = try document.certificateAuthorities.map(authority)
        timestampAuthorities = try (document.timestampAuthorities ?? []).map(authority)
    }
}
