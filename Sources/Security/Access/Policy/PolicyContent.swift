import GoModule
import OCI
import Support

/// Content that is about to be served or listed, and to which the requirements of rules apply.
public enum PolicyContent: Hashable, Sendable {
    /// A manifest that the node has found.
    case manifest(Repository, tag: Tag?, Digest)
    case blob(Repository, Digest)
    /// A tag in a list.
    case tag(Repository, Tag)
    case zip(ModuleIdentity)
    /// A version in a list, or as `@latest`.
    case version(ModuleIdentity)

    /// True for the requests that a check makes to the node itself.
    @TaskLocal package static var isExempt = false

    var subject: PolicySubject {
        switch self {
        case .manifest(let repository, let tag, let digest): .image(repository, tag: tag, digest: digest)
        case .blob(let repository, let digest): .image(repository, tag: nil, digest: digest)
        case .tag(let repository, let tag): .image(repository, tag: tag, digest: nil)
        case .zip(let module), .version(let module): .module(module.path, version: module.version)
        }
    }
}

/// A requirement of a rule, such as a signature.
package protocol ContentCheck: Sendable {
    /// Called on the event loop: must not block.
    func verdict(on content: PolicyContent) -> PolicyDecision
}

extension PolicyDecision {
    package var value: PolicyVerdict {
        get async {
            switch self {
            case .now(let verdict): verdict
            case .later(let ask): await ask()
            }
        }
    }

    package var allowsNow: Bool { if case .now(.allow) = self { true } else { false } }

    /// Returns this decision if it denies, and otherwise the next.
    package func and(_ next: @escaping @Sendable () -> PolicyDecision) -> PolicyDecision {
        switch self {
        case .now(.allow): next()
        case .now: self
        case .later(let ask):
            .later {
                let verdict = await ask()
                return verdict == .allow ? await next().value : verdict
            }
        }
    }
}
