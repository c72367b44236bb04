import Identity
import Logging
import NodeConfig
import Problems
import Synchronization
import Vulnerabilities

/// Reports the problems of the data on which logins and the policy depend, for the active configuration.
final class AccessProblems: Sendable {
    private let mirror: DatabaseMirror
    private let logger: Logger
    /// The providers of the last configuration, whose problems end if a reload removes them.
    private let providers = Mutex<[String]>([])

    init(mirror: DatabaseMirror, logger: Logger) {
        self.mirror = mirror
        self.logger = logger
    }

    func follow(_ configuration: NodeConfiguration, identity: IdentityService?) {
        logger.problems.set(identity?.revocationProblem, for: .node("logins"))
        let current = configuration.access.identity.providers.map(\.name)
        let previous = providers.withLock { exchange(&$0, with: current) }
        for name in Set(previous + current) {
            logger.problems.watch(.check(AccessControls.checkName(ofProvider: name))) { [weak identity] in
                identity?.problem(ofProvider: name).map { [$0] } ?? []
            }
        }
        logger.problems.watch(.check(DatabaseMirror.checkName)) { [mirror, settings = configuration.vulndb] in
            guard settings.enabled, let problem = mirror.problem(settings) else { return [] }
            return [problem]
        }
    }
}
