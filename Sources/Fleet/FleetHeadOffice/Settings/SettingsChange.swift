import FleetConfig
import FleetModel
import NodeConfig
import NodeTrust
import Support

/// The body of `POST /api/v1/sites/settings`: an operator's change to the settings of one scope
/// (docs/fleet/reference/http.md).
package struct SettingsChange: Codable, Sendable {
    /// The most bytes of a file, which leaves room for escapes in the 64 KiB of a request.
    package static let fileByteLimit = 48 << 10

    /// Exactly one of `site`, `label` and `all` names the scope.
    package var site: String?
    package var label: String?
    package var all: Bool?
    /// A TOML document that replaces the scope's settings, before `set` and `unset` apply.
    package var file: String?
    /// Each has the form `KEY=VALUE`.
    package var set: [String]?
    package var unset: [String]?
    package var dryRun: Bool?

    package init() {}

    /// The scope in messages.
    var subject: String { site.map { "site \($0)" } ?? label.map { "label \($0)" } ?? "all sites" }

    /// Returns the new value of each key that the change names or removes, with nil for a key to unset.
    func writes(over current: [String: String]) throws(CommandFailure) -> [String: String?] {
        var replaced: [String: String?] = [:]
        if let file {
            // A failed command in a pipe leaves an empty file.
            guard current.isEmpty || !file.allSatisfy(\.isWhitespace) else {
                throw CommandFailure(
                    .usage, "the file is empty; to remove all settings, use a file that has only a comment")
            }
            replaced = current.mapValues { _ in nil }
            do throws(ConfigurationIssue) {
                for (key, value) in try SettingValues.parse(document: file) { replaced[key] = value }
            } catch {
                throw CommandFailure(.usage, "the file is invalid: \(error)")
            }
        }
        var named: [(key: String, value: String?)] = []
        do throws(ConfigurationIssue) {
            for assignment in set ?? [] {
                let (key, value) = try SettingValues.parse(assignment: assignment)
                named.append((key, value))
            }
            // A head office node of a later release may have stored a key that this one does not know.
            for key in unset ?? [] {
                named.append((current[key] == nil ? try SettingValues.standardKey(key) : key, nil))
            }
        } catch {
            throw CommandFailure(.usage, "\(error)")
        }
        var writes: [String: String?] = [:]
        for (key, value) in named {
            if let earlier = writes.updateValue(value, forKey: key), earlier != value {
                throw CommandFailure(
                    .usage, "\(key) is named twice; name it once, and separate the items of a list by commas")
            }
        }
        return replaced.merging(writes) { $1 }
    }
}

/// The response of `/api/v1/sites/settings`. Values are inline TOML.
package struct SettingsListing: Codable, Sendable {
    package struct Difference: Codable, Sendable, Equatable {
        package let key: String
        /// Nil if the key was not set.
        package let old: String?
        /// Nil if the key is unset.
        package let new: String?
    }

    /// `all sites`, `label region=north` or `site shop-oslo`.
    package var scope: String
    /// The scope's settings after the change, by key.
    package var settings: [String: String]
    /// In a dry run: whether the change would change anything.
    package var changed = false
    package var dryRun = false
    package var changes: [Difference] = []
    /// The number of sites in the scope.
    package var affectedSites: Int
    package var warnings: [String] = []
    /// The names of the head office nodes that have not stored the change.
    package var notReplicatedTo: [String] = []

    /// Names the stored keys that this head office would not accept now.
    mutating func warnAboutRefusedKeys(isUnrestricted: Bool) {
        warnings += settings.keys.sorted().compactMap { key in
            SettingsLayer.refusal(ofKey: key, isUnrestricted: isUnrestricted).map {
                "\(key) has no effect by default, and --unset removes it: it \($0)"
            }
        }
    }
}
