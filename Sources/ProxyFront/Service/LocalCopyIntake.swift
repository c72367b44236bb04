import ChunkStore
import GoProxyCore
import PullThrough
import Support

/// The node's `CopyIntake`, for the endpoints of one configuration.
package struct LocalCopyIntake: CopyIntake {
    private let images: ImageCopies
    private let modules: ModuleCopies
    private let sums: SumDBs?

    package init(images: RegistryResponder, modules: GoModuleResponder) {
        (self.images, self.modules, sums) = (
            images.copies, ModuleCopies(modules: modules), modules.sumDatabases
        )
    }

    package func kind(of name: ReferenceName) -> CopyKind? {
        if let subject = NegativeEntryNames.subject(of: name) {
            return NegativeEntryNames.subject(of: subject) == nil
                ? kind(of: subject).map { _ in .statement } : nil
        }
        if name.text.hasPrefix(ModuleNames().prefix) { return modules.kind(of: name) }
        guard let proof = sums?.proof(named: name) else { return images.kind(of: name) }
        guard let module = proof.module else { return .proof }
        let isRecorded = modules.modules.sources.check.hasDatabase(module.path)
        return isRecorded && modules.isCached(module.path, module.version) ? .proof : nil
    }

    package func receive(_ offered: Reference, from source: CopySource) async throws -> CopyOutcome {
        if let sums, offered.name.text.hasPrefix(SumDBNames().prefix) {
            return try await sums.receive(offered, from: source)
        }
        return offered.name.text.hasPrefix(ModuleNames().prefix)
            ? try await modules.receive(offered, from: source)
            : try await images.receive(offered, from: source)
    }

    package func treeHeads(includingPrivate: Bool) -> [CopiedTreeHead] {
        sums?.treeHeads(includingPrivate: includingPrivate) ?? []
    }

    package func merge(_ heads: [CopiedTreeHead], from source: CopySource) async {
        await sums?.merge(heads, from: source)
    }

    package func finish(from source: CopySource) async { await sums?.advance(from: source) }
}
