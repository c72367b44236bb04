import Access
import GoModule
import HTTPFront
import OCI

/// A caller of the status routes, and the names and messages that it may read (docs/reference/http.md).
package struct StatusViewer: Sendable {
    /// The caller's admission to the node as a whole.
    package let admission: Admission
    /// Whether the caller may read free text, such as alarms and errors, which can name any content.
    package let seesMessages: Bool

    /// Whether the caller may pull everything, and therefore see any name.
    package private(set) var seesAllNames = false
    private let access: AccessRules
    private let request: Request

    /// - Throws: `AccessDenial` if the caller may not see the status.
    package init(_ request: Request, _ access: AccessRules) async throws(AccessDenial) {
        await self.init(
            request, access, admission: try await access.admit(request, to: .node).verdict().get())
    }

    /// Creates the viewer for a caller that is already admitted to the node.
    package init(_ request: Request, _ access: AccessRules, admission: Admission) async {
        self.admission = admission
        self.access = access
        guard let role = admission.role else {
            // Drop the credentials, so that a wrong password is not checked again for each name.
            var anonymous = Request(target: request.target, remoteAddress: request.remoteAddress)
            anonymous.remoteName = request.remoteName
            self.request = anonymous
            seesMessages = false
            return
        }
        self.request = request
        seesAllNames = (try? await access.scope(of: request).get())?.givesEverything == true
        seesMessages = role >= .operator || seesAllNames
    }

    /// Whether the caller may see any private name. A rule for `anyone` lets anonymous callers pull content,
    /// but not list it.
    package var isLoggedIn: Bool { admission.role != nil }

    /// Returns whether the caller may pull the content, and therefore see its name.
    package func sees(_ resource: AccessResource, isPrivate: Bool) async -> Bool {
        guard case .success(let admitted) = await access.admit(request, to: resource).verdict() else {
            return false
        }
        return !isPrivate || isLoggedIn && admitted.includesPrivate
    }

    /// - Parameter name: a name in the store, such as `oci/docker.io/library/nginx:1.27` or `go/golang.org/x/net@v0.34.0.zip`.
    package func sees(name: String, isPrivate: Bool) async -> Bool {
        if access.isOpen, !isPrivate { return true }
        guard let resource = Self.resource(of: name) else { return seesMessages }
        return await sees(resource, isPrivate: isPrivate)
    }

    package func sees(_ item: OfflineItem) async -> Bool {
        await sees(
            name: (item.kind == .image ? Repository.prefix : "go/") + item.name, isPrivate: item.isPrivate)
    }

    /// Returns the items that the caller may see.
    package func visible(_ items: [ContentItem]) async -> [ContentItem] {
        var visible: [ContentItem] = []
        // Items come sorted by name, so most have the same verdict as the one before.
        var last: (owner: Substring, isPrivate: Bool, isVisible: Bool)?
        for item in items {
            let name = (item.kind == .image ? Repository.prefix : "go/") + item.name
            let owner = Self.owner(of: name)
            if last?.owner != owner || last?.isPrivate != item.isPrivate {
                last = (owner, item.isPrivate, await sees(name: name, isPrivate: item.isPrivate))
            }
            if last?.isVisible == true { visible.append(item) }
        }
        return visible
    }

    /// Returns the name without its tag, digest or version.
    private static func owner(of name: String) -> Substring {
        if name.hasPrefix(Repository.prefix), let location = RepositoryKey(name) {
            return location.repository[...]
        }
        return name[..<(name.utf8.firstIndex(of: UInt8(ascii: "@")) ?? name.endIndex)]
    }

    private static func resource(of name: String) -> AccessResource? {
        guard name.hasPrefix("go/") else { return RepositoryKey(name)?.value.map { .repository($0) } }
        return (try? ModulePath(String(owner(of: name).dropFirst(3)))).map { .module($0) }
    }
}
