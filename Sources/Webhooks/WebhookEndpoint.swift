import Support
import Upstream

/// One `[[webhook]]` table: a URL that is told about pushes and deletions.
package struct WebhookEndpoint: Sendable, Equatable {
    /// Identifies the endpoint in logs and metrics, and names its queue file.
    package var name: String
    /// The path and the query may be secret, so messages show at most the origin.
    package var url: UpstreamURL
    package var secretFile: String
    package var events = WebhookEvent.Kind.allCases
    /// If both this and `modules` are empty, all content matches.
    package var repositories: [PathPattern] = []
    package var modules: [PathPattern] = []
    /// The time allowed for one attempt.
    package var timeout = Duration.seconds(10)
    /// The oldest events are dropped beyond this number.
    package var maxQueued = 10_000
    /// How long deliveries may fail before an alarm is raised.
    package var alarmAfter = Duration.seconds(600)

    package init(name: String, url: UpstreamURL, secretFile: String) {
        (self.name, self.url, self.secretFile) = (name, url, secretFile)
    }

    func wants(_ event: WebhookEvent) -> Bool {
        guard events.contains(event.kind) else { return false }
        if repositories.isEmpty, modules.isEmpty { return true }
        if let repository = event.details.repository {
            return repositories.contains { $0.matches(repository) }
        }
        return event.details.module.map { module in modules.contains { $0.matches(module) } } ?? false
    }
}
