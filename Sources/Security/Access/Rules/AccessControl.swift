import GoModule
import HTTPFront
import OCI
import Upstream

/// The resource that a client wants to access.
public enum AccessResource: Hashable, Sendable {
    case repository(Repository)
    case module(ModulePath)
    /// The registry itself, without any content: `/v2/`, where clients learn whether to send credentials and
    /// `docker login` checks them.
    case registry
    /// Information about the node and its content: status, metrics and the catalog. Names of private content
    /// are shown only to clients whose admission includes private content.
    case node
}

/// The role of a user or token, which rules can refer to. A role alone grants no content.
public enum AccessRole: Int, Sendable, CaseIterable, Comparable {
    case viewer
    /// A viewer that may also create, promote and roll back rollouts.
    case deployer
    case `operator`
    case admin

    public static func < (a: AccessRole, b: AccessRole) -> Bool { a.rawValue < b.rawValue }

    /// Each role includes the lower ones, except that an operator is not a deployer.
    package func includes(_ other: AccessRole) -> Bool {
        self >= other && (self, other) != (.operator, .deployer)
    }
}

/// The identity and permissions of an admitted client.
public struct Admission: Sendable, Equatable {
    /// The name of a user or token of this node, or nil for any other client.
    public var user: String?
    public var role: AccessRole?
    /// Whether the node's rules grant this client the private content of the resource.
    public var includesPrivate: Bool
    /// Credentials from the client that this node does not recognize. The upstream may accept them.
    public var foreignCredential: UpstreamCredential?
    /// The reason why the client's credentials were not accepted, such as a wrong password or a full queue.
    /// The client is then treated as anonymous, so a wrong password never denies it public content.
    public var rejectionReason: AccessDenial?
    /// Whether every client may read the resource's public content. If false, even that requires a rule.
    public var sharesPublic = true
    public var mayPush = false
    public var mayDelete = false
    /// Whether the client may remove the resource from the cache.
    public var mayAdminister = false
    /// Whether the client may send an upstream registry's credentials although its connection has no TLS.
    package var maySendPlaintext = false
    /// Whether `user` is a client node, which has only the rights of a client without a login, and never pushes.
    package var isClientNode = false
    /// For the node as a whole: the client's groups, claims, networks and certificate names.
    package var labels: [String] = []
    /// Set for a site whose scope covers at most a part of the resource.
    package var scope: ScopeLimit?

    public init(
        user: String? = nil, role: AccessRole? = nil, includesPrivate: Bool = false,
        foreignCredential: UpstreamCredential? = nil, rejectionReason: AccessDenial? = nil
    ) {
        self.user = user
        self.role = role
        self.includesPrivate = includesPrivate
        self.foreignCredential = foreignCredential
        self.rejectionReason = rejectionReason
    }

    /// The node's own commands, and cluster members with the role `private` that use this node as their parent.
    package static let command: Admission = {
        var admission = Admission(user: "command", role: .admin, includesPrivate: true)
        (admission.mayPush, admission.mayDelete, admission.mayAdminister) = (true, true, true)
        return admission
    }()

    /// An anonymous client, which may read only public content.
    public static let anonymous = Admission()
}

/// The reason why a client is denied access. The handler chooses the format of the response.
public enum AccessDenial: Error, Sendable, Equatable {
    /// 401: credentials are missing or wrong.
    case unauthorized(reason: String)
    /// 403: the client is authenticated but not allowed, or its credentials cannot be accepted on this
    /// connection.
    case forbidden(reason: String)
    /// 503: access cannot be decided now. The client should retry after `retryAfter` seconds.
    case busy(reason: String, retryAfter: Int)
}

/// An immediate verdict, or a closure that computes it (passwords are never hashed on an event loop).
public enum AccessDecision: Sendable {
    case now(Result<Admission, AccessDenial>)
    case later(@Sendable () async -> Result<Admission, AccessDenial>)

    /// Waits for the verdict.
    public func verdict() async -> Result<Admission, AccessDenial> {
        switch self {
        case .now(let verdict): verdict
        case .later(let decide): await decide()
        }
    }
}

/// Decides which client may access which resource (docs/access.md).
public protocol AccessControl: Sendable {
    /// Called on the event loop, once per request: must not block.
    func admit(_ request: Request, to resource: AccessResource) -> AccessDecision
    /// Whether every client without credentials gets all public content, and nothing else.
    var isOpen: Bool { get }
    /// Returns a temporary token that the client can send instead of its credentials, or an anonymous token
    /// if it sent none. Returns nil if tokens are not supported.
    func token(for request: Request, purpose: SessionTokenIssuer.Purpose?) -> Result<String, AccessDenial>?
}

extension AccessControl {
    public var isOpen: Bool { false }
    public func token(for request: Request, purpose: SessionTokenIssuer.Purpose?) -> Result<
        String, AccessDenial
    >? { nil }
}

extension AccessResource: CustomStringConvertible {
    /// A description for responses and logs.
    public var description: String {
        switch self {
        case .repository(let repository): "repository \(repository)"
        case .module(let path): "module \(path.text)"
        case .registry: "this registry"
        case .node: "this node"
        }
    }
}
