import AutoTLS
import Certificates
import Gossip

private let node = try? NodeKey(seedBytes: Array(repeating: 7, count: 32))
private let authority = try? CertificateAuthority(key: PrivateKey(), permitting: NameConstraint.privateNames)

/// One execution, as libFuzzer calls it. The input is a certificate request from the public key on. It is signed here,
/// so that it reaches the parsers behind that check.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let node, let authority else { preconditionFailure("no keys") }
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    let body = CertificateRequest.magic + node.id.bytes + input
    for unsigned in [input, body] {
        precondition((try? CertificateRequest(parsing: unsigned)) == nil, "an unsigned request is accepted")
    }
    guard let request = try? CertificateRequest(parsing: body + node.sign(body)) else { return 0 }
    precondition(request.node == node.id && request.hosts.count <= CertificateRequest.hostLimit)
    precondition(request.hosts.allSatisfy { HostName("\($0)") == $0 }, "a name is not canonical")
    if case .held(let held) = request.current {
        _ = (held.hosts, held.commonName, held.expiry)
        precondition(
            (try? held.verify(roots: [authority.certificate], at: nil)) == nil,
            "a foreign certificate is accepted")
    }
    // The names pass through libcrypto's configuration syntax, where a separator would add another name.
    if let issued = try? authority.issue(to: request.key, for: request.hosts) {
        precondition(issued.hosts == request.hosts, "the certificate has other names than the request")
    }
    return 0
}
