import FleetModel
import Gossip
import NodeConfig
import NodeTrust
import Support

/// What must hold for any input to the parsers of TOML and of JSON requests. The fuzzer `FuzzRequest` shares this file.
enum RequestCheck {
    struct Violation: Error { let reason: String }

    /// Each part of a header can be a list of tables, and a key follows the header.
    private static let tomlDepth = 3 * TOMLLimits.depth + 2
    /// If the scan takes this key for part of a string or comment and toml++ does not, the document is too deep.
    private static let deepKey = "\n" + String(repeating: "k.", count: tomlDepth + 1) + "k = 1\n#'''\"\"\""

    /// - Returns: whether a parser accepted the input.
    @discardableResult
    static func run(_ input: [UInt8]) throws -> Bool {
        let text = String(decoding: input, as: UTF8.self)
        var isAccepted = try parsesAsTOML(text)
        _ = try parsesAsTOML(text + deepKey)
        if (try? JSONLimits().decode(JoinRequest.self, from: input)) != nil { isAccepted = true }
        if try parsesAsClientInput(input) { isAccepted = true }
        guard let draft = try? RolloutDraft(parsing: input) else { return isAccepted }
        guard draft.images.count <= Rollout.imageLimit, draft.files.count <= Rollout.fileLimit,
            max(draft.delivery.targets.count, draft.delivery.canaries.count) <= JSONLimits.entries
        else { throw Violation(reason: "a list of a draft exceeds its limit") }
        _ = try parsesAsTOML(draft.settings ?? "")
        let rollout = Rollout("till", after: nil, Rollout.Content(), draft.delivery, now: 1)
        if rollout.defect == nil {
            _ = rollout.isCanary(SiteIdentity(name: "shop-a", labels: ["ring=first"]))
        }
        _ = draft.canarySeconds(of: rollout)
        return true
    }

    /// The input may be a request to join, a profile, a ledger, the fields of a token or of a proof, or a grant or login.
    private static func parsesAsClientInput(_ input: [UInt8]) throws -> Bool {
        let seed = [UInt8](repeating: 7, count: 32)
        guard let secret = try ClusterSecret(bytes: seed), let key = try NodeKey(seedBytes: seed) else {
            return false
        }
        let tag = ClientTag(siteID: "shop")
        var rules = ClientAdmissionRules(
            signer: ClientSigner(key, for: tag), secrets: [secret], revocations: ClientRevocations())
        rules.accept(tokenIssuers: [key.id], loginSigners: [MemberKey(key.id)])
        let encoded = Base64URL.encode(input)
        guard rules.legacy.first?.grant(from: encoded) == nil, SignedGrant(parsing: encoded, for: tag) == nil,
            [ClientLogin.prefix, SignedLogin.prefix].allSatisfy({
                (try? rules.verify(login: $0 + encoded)) == nil
            })
        else { throw Violation(reason: "a grant or login is valid without the secret or a member's key") }
        try checkProof(withFields: input, by: key, for: tag)
        if let request = try? JSONLimits().decode(ClientJoinRequest.self, from: input) {
            _ = request.signer
            guard (try? rules.admit(request, now: 0)) == nil else {
                throw Violation(reason: "a client node is admitted without a token")
            }
            return true
        }
        if let profile = try? JSONLimits().decode(ClientProfile.self, from: input) {
            _ = MemberTrust(adopting: profile)
            return profile.hash.count == 16
        }
        if let ledger = try? JSONLimits().decode(MemberLedger.self, from: input) {
            var own = MemberLedger(tag: ledger.tag)
            own.add(vouchers: ledger.vouchers.map(\.value), owner: key.id, current: [])
            guard own.vouchers.isEmpty else { throw Violation(reason: "a forged voucher is kept") }
            return true
        }
        // With a checksum, mutations reach the token's fields.
        let text = ClientToken.prefix + Base64URL.encode(input + SHA256.hash(input).prefix(4))
        guard let token = try? ClientToken(parsing: text) else { return false }
        guard try ClientToken(parsing: token.text) == token else {
            throw Violation(reason: "a client token changes when it is encoded again")
        }
        _ = token.id
        return true
    }

    /// Any server can sign a proof with its own key, so the input becomes the fields of one.
    private static func checkProof(withFields fields: [UInt8], by key: NodeKey, for tag: ClientTag) throws {
        let body = [UInt8](repeating: 0, count: SHA256.byteCount) + key.id.bytes + fields
        let signed = SignedEnvelope.sign(body, with: key, domain: "edgenode client server v2\n\(tag)\n")
        guard let (proof, _) = MemberProof.parse(signed, for: tag),
            let known = NodeID(bytes: [UInt8](repeating: 9, count: NodeID.byteCount))
        else { return }
        for root in [known, nil] {
            let trust = MemberTrust(tag: tag, root: root, known: [MemberKey(known)], acceptsLegacy: false)
            guard (try? trust.check(proof)) == nil else {
                throw Violation(reason: "a stranger passes for a member")
            }
        }
    }

    private static func parsesAsTOML(_ text: String) throws -> Bool {
        guard let root = try? TOMLNode.parse(text) else { return false }
        guard depth(of: root) <= tomlDepth else { throw Violation(reason: "a TOML document is too deep") }
        return true
    }

    private static func depth(of node: TOMLNode) -> Int {
        switch node.value {
        case .list(let items): 1 + (items.map(depth).max() ?? 0)
        case .table(let fields): 1 + (fields.values.map(depth).max() ?? 0)
        default: 0
        }
    }
}
