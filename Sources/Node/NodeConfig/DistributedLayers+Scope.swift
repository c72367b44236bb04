import NodeTrust

/// The distributed settings that a node leaves out because of their `SettingScope`. They are not errors, because a head
/// office cannot know the node's own settings, and one of an earlier release has accepted more keys.
struct WithheldSettings: Sendable, Equatable {
    private var subjects: [SettingScope: Set<String>] = [:]

    mutating func add(_ subject: String, _ scope: SettingScope) {
        subjects[scope, default: []].insert(subject)
    }

    /// Names the settings and the reasons. Nil if there are none.
    var description: String? {
        let parts = subjects.sorted { $0.key > $1.key }.map { scope, names -> String in
            let reason =
                switch scope {
                case .local: "the head office cannot set that"
                case .unrestricted: "the node lacks \(SettingScope.optIn)"
                case .withoutOwnSources, .everyNode: "the node has private sources of its own"
                }
            return "no effect, because \(reason): \(names.sorted().joined(separator: ", "))"
        }
        return parts.isEmpty ? nil : parts.joined(separator: "; ")
    }
}

extension DistributedLayers {
    /// Removes the keys whose scope is less open than `permitted`, and limits the access rules. Unknown keys stay, so
    /// that the parser reports them.
    mutating func restrict(to permitted: SettingScope, protecting sources: OwnSources?) -> WithheldSettings {
        var withheld = WithheldSettings()
        for index in profile.indices {
            for (key, text) in profile[index].values {
                if let scope = SettingScope.declared(key), scope > permitted {
                    profile[index].values[key] = nil
                    withheld.add(key, scope)
                } else if key == "access.rule", let sources,
                    let rules = (try? TOMLNode.parse("value = " + text))?.node(at: ["value"])?.tables
                {
                    let limited = rules.map(sources.limiting)
                    guard limited.contains(where: { $0 != nil }) else { continue }
                    let tables = zip(rules, limited).flatMap { $1 ?? [$0] }
                    // An empty array would keep out the rules of lower precedence.
                    profile[index].values[key] =
                        tables.isEmpty ? nil : ConfigurationDocument.text(of: .list(tables))
                    withheld.add(
                        "access.rule for content that the head office does not host", .withoutOwnSources)
                }
            }
        }
        return withheld
    }
}

extension SettingsLayer {
    /// Returns why a head office refuses to distribute a key, or nil. It accepts every key that some node applies
    /// without `fleet.unrestricted_settings`.
    /// - Parameter isUnrestricted: the head office's own value of that setting.
    package static func refusal(ofKey key: String, isUnrestricted: Bool) -> String? {
        SettingScope.declared(key)?.refusal(permitting: isUnrestricted ? .unrestricted : .withoutOwnSources)
    }
}
