import FleetRelay
import Gossip

/// Reads the input as a sealed request, as its plaintext, and as a sealed response.
func checkSealedRequest(_ input: [UInt8], key: NodeKey) {
    _ = try? SealedRequest.open(input, with: key)
    if let request = try? SealedRequest(parsing: input), let sealed = try? request.sealed(for: [key.id]) {
        precondition((try? SealedRequest.open(sealed.bytes, with: key))?.request == request)
    }
    let secret = key.id.bytes
    var writer = SealedResponse.Writer(secret: secret)
    var reader = SealedResponse.Reader(secret: secret)
    reader.append(writer.head(status: 200) + input)
    precondition((try? reader.next()) == .status(200))
    precondition((try? reader.next()) == nil)
}
