import Access
import FeatureSettings
import Upstream

/// One `[[policy]]` table.
package struct PolicyEntry: Sendable, Equatable {
    package var rule: PolicyRule
    /// The file that contains the bearer token for the rule's webhook.
    package var tokenFile: String?
    /// The patterns in the rule's `registry` field, without a leading `!`.
    package var registries: Set<String> = []
    package var requirements: Requirements?
}

extension PolicyEntry: RebuiltSection {
    package static let tableName = "policy"

    private enum Verb: String, CaseIterable { case allow, deny }

    static func read(_ sections: [SectionReader]?, registry: RegistrySettings, hasDatabase: Bool)
        -> [PolicyEntry]
    {
        let checks = PatternChecks(registry)
        return (sections ?? []).compactMap { section in
            var named: Set<String> = []
            // One rule that cannot match here must not invalidate a rollout's other rules.
            var entry = readPolicyEntry(
                section, section.isFromRollout ? nil : checks, hasDatabase: hasDatabase, &named)
            entry?.registries = named
            return entry
        }
    }

    private static func readPolicyEntry(
        _ section: SectionReader, _ checks: PatternChecks?, hasDatabase: Bool, _ named: inout Set<String>
    ) -> PolicyEntry? {
        var match = PolicyMatch()
        var registries: [String] = []
        for field in PolicyMatch.Field.allCases {
            let patterns = section.read(field.rawValue, .strings, or: [])
            guard section.has(field.rawValue) else { continue }
            do throws(PolicyPatternError) {
                try match.restrict(field, to: patterns)
            } catch {
                section.refuse(field.rawValue, "\(error)")
                continue
            }
            if field == .registry { registries = patterns }
            for pattern in patterns.map({ $0.hasPrefix("!") ? String($0.dropFirst()) : $0 }) {
                if field == .registry { named.insert(pattern) }
                guard let complaint = checks?.complaint(of: pattern, in: field, beside: registries) else {
                    continue
                }
                section.refuse(field.rawValue, "\"\(pattern)\" matches nothing: \(complaint)")
            }
        }
        let verb = section.read("action", .optionalChoice(), or: Verb?.none)
        let reason = section.read("reason", .string, or: "").nilIfEmpty
        let webhook = readWebhook(section)
        let requirements = Requirements(section, hasDatabase: hasDatabase)
        section.finish()

        if match.isContradictory {
            section.refuse(
                section.has("module") ? "module" : "version",
                "cannot be combined with image fields; use two rules, one for modules and one for images")
        }
        if let requirements {
            let action = PolicyRule.Action.require(
                hidesVersions: requirements.minimumAge != nil)
            return PolicyEntry(rule: PolicyRule(match, action), requirements: requirements)
        }
        switch (verb, webhook) {
        case (nil, nil):
            if !section.has("action"), !section.has("webhook") {
                section.refuse("action", "is missing; use \"allow\" or \"deny\", or set a webhook")
            }
            return nil
        case (.some, .some):
            section.refuse(
                "action", "cannot be combined with a webhook, which makes the decision; remove one of them")
            return nil
        case (.allow, nil): return PolicyEntry(rule: PolicyRule(match, .allow))
        case (.deny, nil):
            guard let reason else {
                section.refuse(
                    "reason", "is missing; set it to the explanation that denied clients should see")
                return nil
            }
            return PolicyEntry(rule: PolicyRule(match, .deny(reason: reason)))
        case (nil, let (webhook, tokenFile)?):
            return PolicyEntry(rule: PolicyRule(match, .ask(webhook)), tokenFile: tokenFile)
        }
    }

    private static func readWebhook(_ section: SectionReader) -> (PolicyWebhook, tokenFile: String?)? {
        let url = section.read("webhook", .webhook, or: nil)
        var webhook = PolicyWebhook(url: url ?? .goProxy)
        webhook.timeout = section.read(
            "timeout", .duration(.milliseconds(10)...Duration.seconds(60)), or: webhook.timeout)
        let onFailure = section.read("on_failure", .optionalChoice(), or: Verb?.none)
        webhook.cacheFor = section.read(
            "cache_for", .duration(.zero...Duration.decade), or: webhook.cacheFor)
        let tokenFile = section.read("token_file", .path, or: nil)
        guard let url else {
            for key in ["timeout", "on_failure", "cache_for", "token_file"]
            where section.has(key) && !section.has("webhook") {
                section.refuse(key, "applies only to a webhook, and this rule has no webhook")
            }
            return nil
        }
        guard let onFailure else {
            if !section.has("on_failure") {
                section.refuse(
                    "on_failure",
                    "is missing; use \"deny\" or \"allow\" to decide requests when the webhook fails")
            }
            return nil
        }
        webhook.allowsOnFailure = onFailure == .allow
        if tokenFile != nil, url.origin.scheme == .http, !url.origin.isLoopback {
            section.refuse("token_file", "the token would be sent unencrypted; use an https:// webhook URL")
        }
        return (webhook, tokenFile)
    }
}

extension SettingKind where Value == UpstreamURL? {
    /// An http or https URL without credentials. A query string is allowed.
    static var webhook: SettingKind {
        SettingKind<String>.string.map {
            (text: String) throws(InvalidSetting) -> UpstreamURL? in
            do throws(UpstreamURLError) {
                return try UpstreamURL(parsing: text)
            } catch {
                throw InvalidSetting(error.description)
            }
        }
    }
}
