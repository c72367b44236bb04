import GoModule
import OCI
import Support

/// What the inventory and the rollouts give one enrolled site (docs/fleet/sites.md#scope).
package struct SiteGrants: Sendable {
    /// Whether the site gets only the private content of its rollouts and patterns; nil for the node's default.
    package var isLimited: Bool?
    package var patterns: [ContentPattern] = []
    /// Returns the content of the rollouts that target the site.
    package var rollouts: @Sendable () -> [RolloutResources] = { [] }
    /// Returns the content of the rollouts that target the sites behind this one, if it is a regional parent.
    package var relayedRollouts: @Sendable () -> [RolloutResources] = { [] }
    /// Returns the part of a repository or module that all those rollouts have released to these sites.
    package var released: @Sendable (AccessResource) -> ReleasedContent = { _ in ReleasedContent() }

    package init(isLimited: Bool? = nil) { self.isLimited = isLimited }
}

/// The images of one repository, or the versions of one module, that rollouts have released to a site.
package struct ReleasedContent: Sendable {
    /// The access that the rollouts need. It is `nothing` if none of them names the repository or module.
    package var grant = AccessRule.Grant.nothing
    /// The digest of each tag in the latest revision that has the tag.
    package var tags: [Tag: Digest] = [:]
    /// Whether each version was released with its zip, rather than only with its `go.mod`.
    package var versions: [ModuleVersion: Bool] = [:]
    /// Whether the module path is below a released module, so that it may be the path of a package.
    package var isBelowModule = false
    /// Returns whether a manifest or blob belongs to one of the images or to their attachments.
    /// Throws if that cannot be determined now.
    package var contains: @Sendable (Digest) async throws -> Bool = { _ in false }

    package init() {}
}

/// Limits the admission of a site to released content.
///
/// Such an admission does not include private content. A handler that has found the requested item in `released`
/// adds that with `Admission.withinScope`, so a handler that does not check serves only public content.
package final class ScopeLimit: Sendable, Equatable {
    package let released: ReleasedContent
    /// Whether rollouts have private content of the resource, and the rules let the site read it.
    package let hasPrivateContent: Bool
    private let site: String
    private let resource: AccessResource

    init(site: String, _ resource: AccessResource, _ released: ReleasedContent, hasPrivateContent: Bool) {
        (self.site, self.resource) = (site, resource)
        (self.released, self.hasPrivateContent) = (released, hasPrivateContent)
    }

    /// - Parameter subject: a description of the requested content.
    package func denial(of subject: String) -> AccessDenial {
        .forbidden(
            reason:
                "\(subject) is outside the scope of site \(site); roll it out, or run at the head office: "
                + "edgenode site set \(site) --allow \(resource.pattern ?? "PATTERN")")
    }

    package static func == (a: ScopeLimit, b: ScopeLimit) -> Bool { a === b }
}

extension Admission {
    /// This admission for an item that is in the site's scope.
    package var withinScope: Admission {
        var admission = self
        (admission.includesPrivate, admission.scope) = (includesSomePrivate, nil)
        return admission
    }

    /// Whether the client may read all private content of the resource, or that of its rollouts.
    package var includesSomePrivate: Bool { includesPrivate || scope?.hasPrivateContent == true }
}

extension AccessResource {
    /// The content pattern that names this repository or module.
    package var pattern: String? {
        switch self {
        case .repository(let repository): "oci/\(repository)"
        case .module(let path): "go/\(path.text)"
        case .registry, .node: nil
        }
    }
}
