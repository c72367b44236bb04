import Support

/// A body followed by its Ed25519 signature: the form of certificates, records, reports and tokens
/// (Sources/Gossip/wire-formats.md).
///
/// A signature must not be valid for another kind of message. A format therefore either starts its body with
/// its own header, or uses a `domain`: a prefix that is signed but not transmitted.
package struct SignedEnvelope {
    /// Untrusted until `isSigned(by:domain:)` has returned true.
    package let body: ArraySlice<UInt8>
    private let signature: ArraySlice<UInt8>

    /// Input that is shorter than a signature has an empty body and fails verification.
    package init(_ bytes: [UInt8]) {
        body = bytes.dropLast(NodeKey.signatureByteCount)
        signature = bytes.suffix(NodeKey.signatureByteCount)
    }

    package func isSigned(by signer: NodeID, domain: String = "") -> Bool {
        signer.isValid(Array(signature), of: Array(domain.utf8) + body)
    }

    /// Returns `body` followed by its signature.
    package static func sign(_ body: [UInt8], with key: NodeKey, domain: String = "") -> [UInt8] {
        body + key.sign(Array(domain.utf8) + body)
    }
}

extension WireReader {
    /// Consumes a signature without verifying it, and returns the whole envelope.
    /// - Parameter start: the value of `rest` before the body was read.
    package mutating func finishEnvelope(from start: ArraySlice<UInt8>) throws(WireError) -> [UInt8] {
        _ = try readBytes(NodeKey.signatureByteCount)
        return Array(start.dropLast(remaining))
    }
}
