/// What a node knows about the client machine at one address. Times are seconds since 1970.
struct ClientRecord: Codable, Sendable, Equatable {
    struct SetupFailure: Codable, Sendable, Equatable {
        var reason: String
        /// `ClientContact.restartPending`, or nil for any other failure and in the records of release 0.5.0.
        var code: String?
        var time: Int64
    }

    /// How long a client that refreshes its settings counts as switched on after a request, in seconds.
    static let presence: Int64 = 900
    /// `script_version` in `ask-node.sh`. Raise both for a fix that needs the setup command on every client.
    static let currentScriptVersion = 2

    var lastSeen: Int64
    /// Identifies the machine when its address changes.
    var id: String?
    var name: String?
    /// False if the machine has only downloaded the setup script, which it may never have run.
    var isConfirmed = false
    var refreshes = false
    /// When it last received its settings. Nil if it is known only by its pulls.
    var settingsTime: Int64?
    /// The version of the script that has set it up. Nil for that of release 0.5.0, and if `settingsTime` is nil.
    var scriptVersion: Int?
    /// The addresses at which it looks for nodes. Nil if it uses a name or an address that does not depend on a node's.
    var nodes: [String]?
    /// The registries that it pulls through the nodes. Nil if they are unknown, or if its administrator chose them.
    var registries: [String]?
    var setupFailure: SetupFailure?
    /// Since when none of `nodes` is a node's address.
    var cutOffSince: Int64?
    /// The registries of active rollouts that it lacks, each with the time since when.
    var missingRegistries: [String: Int64] = [:]
    /// By rollout: the fingerprint of the revision that it has pulled last.
    var pulled: [String: String] = [:]
    var platforms = ClientPlatforms()
    /// The rollouts that it has been able to pull only because of its login.
    var logins: [String]?

    /// The record without the times that every request changes, which are not worth a write to the disk.
    var essence: ClientRecord {
        var record = self
        record.lastSeen = 0
        record.settingsTime = settingsTime.map { _ in 0 }
        record.platforms = platforms.essence
        return record
    }

    func isSwitchedOn(at time: Int64) -> Bool { abs(time - lastSeen) < Self.presence }
}
