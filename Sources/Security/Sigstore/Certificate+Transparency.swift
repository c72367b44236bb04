import Certificates
import Support

extension Certificate {
    private static let timestampsID = "1.3.6.1.4.1.11129.2.4.2"

    /// The OIDC issuer that has vouched for the identity.
    var identityIssuer: String? {
        (extensionValue("1.3.6.1.4.1.57264.1.8").map(Self.content) ?? extensionValue("1.3.6.1.4.1.57264.1.1"))
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// The URL of the repository whose CI job asked for the certificate. Early certificates name it only for GitHub.
    var sourceRepository: String? {
        if let url = extensionValue("1.3.6.1.4.1.57264.1.12") {
            return String(decoding: Self.content(of: url), as: UTF8.self)
        }
        return extensionValue("1.3.6.1.4.1.57264.1.5").map {
            "https://github.com/" + String(decoding: $0, as: UTF8.self)
        }
    }

    /// Returns a DER value without its tag and length.
    private static func content(of der: [UInt8]) -> [UInt8] {
        Array(der.dropFirst(2 + (der.count > 1 && der[1] > 0x80 ? Int(der[1] & 0x7f) : 0)))
    }

    /// Returns whether one of the logs has signed a timestamp that is embedded in the certificate (RFC 6962, section 3.2).
    /// - Parameter issuers: certificates among which the issuer is.
    func isLogged(in logs: [TrustedRoot.Log], issuers: [Certificate]) -> Bool {
        func readBytes(_ count: Int, _ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count)
        }
        func block(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
            readBytes(readBytes(2, &rest).reduce(0) { $0 << 8 | Int($1) }, &rest)
        }
        func length(_ count: Int, bytes: Int) -> [UInt8] {
            withUnsafeBytes(of: count.bigEndian) { Array($0.suffix(bytes)) }
        }
        var all = Self.content(of: extensionValue(Self.timestampsID) ?? [])[...]
        var list = block(&all)
        let signedPart = signedPart(without: Self.timestampsID)
        for _ in 0..<8 where !list.isEmpty {
            var entry = block(&list)
            let (version, id, time, extensions) = (
                readBytes(1, &entry), readBytes(32, &entry), readBytes(8, &entry), block(&entry)
            )
            _ = readBytes(2, &entry)
            let (signature, seconds) = (
                Array(block(&entry)), Int(time.reduce(UInt64(0)) { $0 << 8 | UInt64($1) } / 1000)
            )
            guard version == [0],
                let log = logs.first(where: { $0.id.elementsEqual(id) && $0.period.contains(seconds) })
            else { continue }
            for key in issuers.compactMap({ try? $0.publicKey }) {
                let parts: [[UInt8]] = [
                    [0, 0], Array(time), [0, 1], Digest(of: key.der).bytes,
                    length(signedPart.count, bytes: 3), signedPart,
                    length(extensions.count, bytes: 2), Array(extensions),
                ]
                if log.key.hasSigned(parts.flatMap(\.self), signature) { return true }
            }
        }
        return false
    }
}
