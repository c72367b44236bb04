import Access
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import PullThrough
import Support

/// Applies the scope of a site to a module of which its rollouts have private versions.
extension Admission {
    /// Returns the admission with access to private content if the file is in the scope. For a version list and for
    /// `@latest`, the scope stays set, so that `releasedVersions` answers them.
    func applyingScope(to resource: GoResource) -> Admission {
        guard let scope, scope.hasPrivateContent else { return self }
        if resource.kind == .list || resource.kind == .latest {
            var admission = withinScope
            admission.scope = scope
            return admission
        }
        guard let hasZip = resource.version.flatMap({ scope.released.versions[$0] }),
            hasZip || resource.kind != .zip
        else { return self }
        return withinScope
    }

    /// The same for the lookup of a version in a checksum database, which may be private.
    func applyingScope(toLookup request: GoRequest) -> Admission {
        guard case .sumDB(_, .lookup(let module)) = request, scope?.released.versions[module.version] != nil
        else { return self }
        return withinScope
    }

    /// The versions to which a list or `@latest` is limited; nil if there is no such limit.
    var listedVersions: [ModuleVersion]? {
        includesPrivate ? scope?.released.versions.filter(\.value).keys.sorted() : nil
    }
}

extension GoModuleResponder {
    /// Builds a list or `@latest` from the versions that were released to a site.
    func releasedVersions(
        _ versions: [ModuleVersion], _ resource: GoResource, _ request: Request, _ admission: Admission
    ) async -> Found {
        let all = VersionList.bytes(versions)
        let permitted = await PermittedVersions(policy: policy, module: resource.module).among(all) ?? all
        guard resource.kind == .list else {
            guard let newest = VersionList.newest(in: permitted),
                let info = try? ModuleFile(ModuleIdentity(path: resource.module, version: newest), .info)
            else { return .failure(refusedPrivate(resource, request, admission)) }
            return await find(info.resource, request, admission.withinScope)
        }
        let list = VersionList.bytes(VersionList.versions(in: permitted).filter { !$0.isPseudo })
        let now = coordinator.clock.now
        let reference = Reference(
            name: resource.name, digest: Digest(of: list), size: Int64(list.count), learned: now,
            checked: now,
            origin: .imported, contentType: resource.contentType, verified: .notApplicable, access: .private)
        return .content(NamedContent(list, as: reference, from: .local), stale: nil)
    }
}
