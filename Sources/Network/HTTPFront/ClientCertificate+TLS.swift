import NIOSSL

extension ClientCertificate {
    convenience init(_ certificate: NIOSSLCertificate) {
        let all = certificate._subjectAlternativeNames()
        self.init(
            names: [.uri, .dnsName, .email].flatMap { type in
                all.filter { $0.nameType == type }.prefix(64).map {
                    String(decoding: $0.contents, as: UTF8.self)
                }
            })
    }
}
