import Access
import FeatureSettings
import Support

extension Provider {
    /// The clock difference to the provider that is tolerated, in seconds.
    private static let leeway = 60.0

    /// The claims that describe a token rather than its subject. They do not become labels.
    private static let transient: Set = [
        "iss", "aud", "exp", "nbf", "iat", "jti", "nonce", "at_hash", "c_hash", "auth_time",
    ]

    private func refuse(_ reason: String) -> AccessDenial {
        .unauthorized(reason: "the token of \(name) is refused: \(reason)")
    }

    /// Returns whether a token was issued both for and to the client with which people log in.
    func isForClient(_ claims: Claims) -> Bool {
        guard let clientID, claims["aud"]?.texts.contains(clientID) == true else { return false }
        // The access tokens of Entra ID, Okta and RFC 9068 have other names for the authorized party.
        let parties = ["azp", "appid", "cid", "client_id"].compactMap { claims[$0]?.texts }
        return (parties.first ?? [clientID]) == [clientID]
    }

    /// Checks the times and the audience of a token whose signature is valid.
    /// - Parameter now: seconds since 1970.
    /// - Returns: when the token stops being valid.
    func expiry(of claims: Claims, now: Double) throws(AccessDenial) -> Double {
        guard let expiry = claims["exp"]?.number else { throw refuse("it has no expiry") }
        guard now < expiry + Self.leeway else {
            throw refuse("it has expired; get a new one, or check the node's clock")
        }
        guard now + Self.leeway > claims["nbf"]?.number ?? 0 else {
            throw refuse("it is not valid yet; check the node's clock")
        }
        let named = claims["aud"]?.texts ?? []
        let isForWorkloads = named.contains { $0 != clientID && audiences.contains($0) }
        if isForClient(claims) || isForWorkloads { return expiry + Self.leeway }
        if let clientID, named.contains(clientID) {
            throw refuse("it was issued to another application (azp) than \(clientID); run edgenode login")
        }
        throw refuse("its audience is not \(audiences.first ?? clientID ?? "")")
    }

    /// Checks the conditions, and returns the user and the labels of the groups and claims.
    func identity(of claims: Claims) throws(AccessDenial) -> (user: String, labels: [String]) {
        if let claim = unmetCondition(values: { claims[$0]?.texts ?? [] }) {
            throw refuse("its claim \(claim) does not have a required value")
        }
        guard let user = claims[userClaim]?.text, !user.isEmpty else {
            throw refuse("it lacks the claim \(userClaim)")
        }
        var labels: [String] = []
        for (claim, value) in claims.values where !Self.transient.contains(claim) {
            labels += value.texts.map { labelPrefix(of: claim) + $0 }
        }
        if case .list(let groups)? = claims[groupsClaim], groups.isEmpty { labels.append(noGroupsLabel) }
        return (TerminalText.line(String(user.prefix(256))), labels.sorted())
    }

    func labelPrefix(of claim: String) -> String {
        claim == groupsClaim ? groupPrefix : "claim:\(name)/\(claim)="
    }

    var groupPrefix: String { "group:\(name)/" }

    /// Tells an empty list of groups from a missing one.
    private var noGroupsLabel: String { "claim:\(name)/\(groupsClaim)=" }

    /// Marks a login whose groups may be those that the provider reports to another application.
    var partialGroupsLabel: String { "claim:\(name)/_partial_groups=true" }

    /// By default, a missing claim proves nothing: a person can request a token without the scope for groups.
    func knowsGroups(labels: [String]) -> Bool {
        if labels.contains(partialGroupsLabel) { return false }
        return alwaysSendsGroups || labels.contains(noGroupsLabel)
            || !labels.values(after: groupPrefix).isEmpty
    }

    /// Returns the claims that the provider says it has omitted.
    func omittedClaims(labels: [String]) -> [String] {
        let named = labels.values(after: "claim:\(name)/\(Claims.omissionPrefix)").map {
            String($0.prefix { $0 != "=" })
        }
        return named + (labels.contains("claim:\(name)/\(Claims.omittedGroups)=true") ? ["groups"] : [])
    }

    /// The patterns of all labels on which this table's decisions and revocations depend.
    var labelPatterns: [String] {
        var patterns = operators + admins + [noGroupsLabel]
        patterns += (LoginToken.nameClaims + [groupsClaim]).map { labelPrefix(of: $0) + "*" }
        for (claim, values) in conditions { patterns += values.map { labelPrefix(of: claim) + $0 } }
        if isGoogle { patterns.append(labelPrefix(of: "hd") + "*") }
        return patterns + [
            "claim:\(name)/\(Claims.omissionPrefix)*", "claim:\(name)/\(Claims.omittedGroups)=*",
        ]
    }

    /// Returns the first claim whose condition a login with these labels does not meet.
    func unmetCondition(labels: [String]) -> String? {
        unmetCondition(values: {
            Self.transient.contains($0) ? nil : labels.values(after: labelPrefix(of: $0))
        })
    }

    /// - Parameter values: returns nil for a claim that is not checked.
    private func unmetCondition(values: (String) -> [String]?) -> String? {
        let unmet: [String: [String]] = conditions.filter { claim, patterns in
            guard let values = values(claim) else { return false }
            return !patterns.contains { values.contains(where: TextPattern($0).matches) }
        }
        if let claim = unmet.keys.min() { return claim }
        return isUnmanagedAccount(values: values) ? "hd" : nil
    }

    /// - Parameters:
    ///   - labels: those of the groups and claims.
    ///   - rulePatterns: the label patterns of the node's rules and lists.
    /// - Throws: if one of them names an omitted claim, or the table is disabled.
    func principal(_ user: String, labels: [String], rulePatterns: [TextPattern]) throws(AccessDenial)
        -> Principal
    {
        if isDisabled { throw refuse("its table is disabled; run edgenode config check on the node") }
        for claim in omittedClaims(labels: labels)
        where rulePatterns.contains(where: { $0.mayMatch(prefix: labelPrefix(of: claim)) }) {
            throw refuse(
                "the provider has omitted the claim \(QuotedText(claim)), which this node's rules need; "
                    + "let it send only the groups that are assigned to the application, and log in again")
        }
        let labels = ["oidc:\(name)"] + labels
        func isAmong(_ patterns: [String]) -> Bool {
            patterns.contains { labels.contains(where: TextPattern($0).matches) }
        }
        let role = isAmong(admins) ? .admin : isAmong(operators) ? max(.operator, role ?? .viewer) : role
        var principal = Principal(external: "\(name)/\(user)", role: role, labels: labels)
        if !knowsGroups(labels: labels) { principal.unknownLabels = [groupPrefix] }
        return principal
    }
}
