import Support
import Upstream

/// One `[[webhook]]` table: a URL that is told about pushes and deletions.
package struct WebhookEndpoint: Sendable, Equatable {
    package enum EventKind: String, CaseIterable, Sendable {
        case imagePush = "image.push"
        case imageDelete = "image.delete"
        case modulePush = "module.push"
        case moduleDelete = "module.delete"
    }

    /// Identifies the endpoint in logs and metrics, and names its queue file.
    package var name: String
    /// The path and the query may be secret, so messages show at most the origin.
    package var url: UpstreamURL
    package var secretFile: String
    package var events = EventKind.allCases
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
}
