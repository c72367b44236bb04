import Certificates

extension PublicKey {
    /// Describes the key if it is too weak to sign packages, as in "an RSA key of 1024 bits". Otherwise nil.
    var weakness: String? {
        switch kind {
        case .rsa(let bits): bits < 2048 ? "an RSA key of \(bits) bits" : nil
        case .ecdsa(let bits): bits < 256 ? "an ECDSA key of \(bits) bits" : nil
        case .ed25519: nil
        case .other: "neither an ECDSA nor an RSA key"
        }
    }
}
