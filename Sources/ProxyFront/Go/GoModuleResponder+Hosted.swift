import Access
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import PullThrough
import Support

/// The requests for modules that the `ModuleHost` keeps.
extension GoModuleResponder {
    /// Accepts uploads even without hosted modules, so that a publisher gets the real error instead of
    /// "request too large".
    public func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .put }

    /// - Returns: the error if the version exists but its files cannot be fetched.
    func fetchHosted(_ resource: GoResource, _ admission: Admission) async -> GoProxyError? {
        guard let host, admission.includesPrivate, sources.upstreams.isHosted(resource.module) else {
            return nil
        }
        return await host.fetch(resource)
    }

    /// Returns whether a file of a hosted module may be requested from peers. A peer that does not replicate it may
    /// still have cached a version that was removed here.
    func mayFetchFromPeers(_ resource: GoResource) -> Bool {
        guard coordinator.peers != nil else { return false }
        guard let version = resource.version else { return true }
        return host?.isRemoved(ModuleIdentity(path: resource.module, version: version)) != true
    }

    /// Builds the list or `@latest` of a hosted module from the store. Returns nil if the store cannot
    /// answer, in which case peers may have the content.
    func hosted(_ resource: GoResource, _ admission: Admission) async -> NamedContent? {
        guard
            var module = try? await CachedModule(
                resource.module, in: coordinator, admits: { admission.includes($0.access) })
        else { return nil }
        if admission.includesPrivate { module.add(host?.versions(of: resource.module) ?? []) }
        guard !module.zips.isEmpty else { return nil }
        let bytes: [UInt8]
        switch resource.kind {
        case .list: bytes = VersionList.bytes(module.zips)
        case .latest:
            guard let newest = await module.latest() else { return nil }
            bytes = await module.info(of: newest)
        case .info, .mod, .zip: return nil
        }
        let now = coordinator.clock.now
        let reference = Reference(
            name: resource.name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: now,
            checked: now,
            origin: .imported, contentType: resource.contentType, verified: .notApplicable, access: .private)
        return NamedContent(bytes, as: reference, from: .local)
    }
}
