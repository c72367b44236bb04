import Gossip

private let root = try? NodeKey(seedBytes: Array(repeating: 7, count: 32))
private let secretBytes = [UInt8](repeating: 9, count: ClusterSecret.byteCount)
private let secret = try? ClusterSecret(bytes: secretBytes)

/// One execution, as libFuzzer calls it. The input is parsed as rotation steps and as carried members. It is also XORed
/// into a valid step, with and without a new signature, so that mutations reach the code behind the hashes.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let root, let secret else { preconditionFailure("no keys") }
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    func keyring(after steps: [UInt8]) -> ClusterKeyring {
        var keyring = ClusterKeyring(root: root.id, secret: secret)
        try? keyring.append(steps: steps)
        precondition(steps.starts(with: keyring.steps), "a step changes when it is passed on")
        return keyring
    }
    precondition(keyring(after: input).generation == 0, "an unsigned rotation is accepted")

    let members = (try? CarriedMembers(parsing: input)) ?? CarriedMembers([:])
    precondition((try? CarriedMembers(parsing: members.encoded)) == members)
    let rotation = KeyRotation(
        number: 1, root: root.id, secret: secret, members: members, revocations: 0, signer: root)
    let step = rotation.encoded + secretBytes
    var rotated = keyring(after: step + step)
    precondition(rotated.generation == 1, "a valid rotation must be accepted exactly once")
    let (takesNone, takesMembers) = (
        rotated.setCarriedMembers(CarriedMembers([:])), rotated.setCarriedMembers(members)
    )
    precondition(
        takesNone == members.serials.isEmpty && takesMembers != takesNone, "other members are accepted")

    var changed = step
    for (index, byte) in zip(step.indices, input) { changed[index] ^= byte }
    precondition(
        keyring(after: changed).generation == (changed == step ? 1 : 0), "a changed step is accepted")
    let body = Array(changed.prefix(rotation.encoded.count - NodeKey.signatureByteCount))
    let signed = body + root.sign(body) + secretBytes
    _ = keyring(after: signed + input)
    return 0
}
