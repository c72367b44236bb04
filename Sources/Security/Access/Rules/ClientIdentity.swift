import HTTPFront
import Upstream

/// Who a client is, according to its credentials.
enum ClientIdentity {
    case anybody(foreign: UpstreamCredential? = nil, rejectionReason: AccessDenial? = nil)
    case known(Principal)
    /// The node's own commands.
    case command

    func addingCertificate(of request: Request) -> ClientIdentity {
        guard let names = request.clientCertificate?.names, let first = names.first else { return self }
        let labels = names.map { "cert:\($0)" }
        switch self {
        case .anybody(nil, nil):
            return .known(Principal(kind: .certificate, name: first, role: nil, labels: labels))
        case .known(var principal):
            principal.labels += labels
            return .known(principal)
        case .anybody, .command: return self
        }
    }
}

/// The first result of looking at a client's credentials.
enum Identification {
    case known(ClientIdentity)
    /// The credentials were rejected without being checked.
    case unseen(AccessDenial)
    /// A password must be hashed, which never happens on an event loop.
    case checked(@Sendable () async -> ClientIdentity)
}
