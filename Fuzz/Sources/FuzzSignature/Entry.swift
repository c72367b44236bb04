import OCI
import Sigstore
import Support

private let image = Digest(of: "image".utf8)
private let annotations = [
    "dev.cosignproject.cosign/signature", "dev.sigstore.cosign/certificate", "dev.sigstore.cosign/bundle",
    "dev.sigstore.cosign/rfc3161timestamp", "dev.sigstore.cosign/chain",
]

/// One execution, as libFuzzer calls it. Zero bytes separate a trusted root, a bundle or a simple signing payload, and
/// the values of the payload's annotations. The first part is also tried as a signature's manifest.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let parts = UnsafeBufferPointer(start: start, count: count)
        .split(separator: 0, omittingEmptySubsequences: false).map(Array.init)
    if let manifest = Manifest(attachment: parts[0], byteLimit: 1 << 20) {
        precondition(manifest.blobs.allSatisfy { $0.urls.isEmpty && $0.size <= 1 << 20 })
    }
    let root = try? TrustedRoot(parsing: parts[0])
    guard parts.count > 1 else { return 0 }
    let values = Dictionary(
        uniqueKeysWithValues: zip(annotations, parts.dropFirst(2).map { String(decoding: $0, as: UTF8.self) })
    )
    let signer = SignerIdentity(issuer: "https://issuer.test", identity: "*")
    for case let signature? in [
        try? Signature(bundle: parts[1], ofImage: image),
        try? Signature(bundle: parts[1], ofFile: Array("image".utf8)),
        try? Signature(simpleSigning: parts[1], ofImage: image) { values[$0] },
    ] {
        try? Signers(keys: [], identities: [signer], root: root).verify(signature)
        let isTrusted = (try? Signers(keys: [], identities: [], root: root).verify(signature)) != nil
        precondition(!isTrusted, "a signature is valid without any trusted signer")
    }
    return 0
}
