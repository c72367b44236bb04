import Upstream

/// A service that decides on each subject of a rule, such as a scanner or a signature verifier.
public struct PolicyWebhook: Sendable, Hashable {
    public var url: UpstreamURL
    /// The timeout from the start of the request to the end of the response.
    public var timeout: Duration = .seconds(5)
    /// Whether a subject may be served if the service gives no usable response.
    public var allowsOnFailure = false
    /// How long a verdict is cached.
    public var cacheFor: Duration = .seconds(300)
    /// Sent as a Bearer token.
    public var token: String?

    public init(url: UpstreamURL) { self.url = url }
}

/// The reason why a webhook gave no usable response.
struct PolicyWebhookFailure: Error, CustomStringConvertible {
    /// Never includes text from the response body.
    let description: String

    init(_ description: String) { self.description = description }
}

/// The body of a webhook request. Fields that the subject lacks are omitted.
struct PolicyWebhookRequest: Encodable {
    var kind: String
    var registry: String?
    var repository: String?
    var tag: String?
    var digest: String?
    var module: String?
    var version: String?

    init(_ subject: PolicySubject) {
        switch subject {
        case .image(let repository, let tag, let digest):
            kind = "image"
            registry = repository.registry.text
            self.repository = repository.name.text
            self.tag = tag?.text
            self.digest = digest?.description
        case .module(let path, let version):
            kind = "module"
            module = path.text
            self.version = version?.text
        }
    }
}

/// The body of a webhook response.
struct PolicyWebhookResponse: Decodable {
    /// The maximum length of the reason shown to clients, in characters.
    static let reasonLimit = 500

    var allow: Bool
    var reason: String?

    /// The reason as one line without control characters.
    var shownReason: String {
        let text = (reason ?? "").unicodeScalars.map { $0.properties.generalCategory == .control ? " " : $0 }
        let line = String(String.UnicodeScalarView(text)).prefix(Self.reasonLimit)
        return line.allSatisfy(\.isWhitespace) ? "the policy service gave no reason" : String(line)
    }
}
