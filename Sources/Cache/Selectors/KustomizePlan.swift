import Workloads

/// Decides which kustomizations of a source need kustomize. The others only combine files of the source, which are
/// read directly, so that the result does not depend on the installed tools.
struct KustomizePlan {
    /// A kustomization with all that it refers to, directly or indirectly.
    private struct Tree {
        /// How to read each file, by its real path.
        var kinds: [String: WorkloadFile.Kind] = [:]
        var needsKustomize = false
        var needsHelm = false
    }

    private(set) var renderings: [Rendering] = []
    /// How to read the files of the kustomizations that are not rendered, by their real paths.
    private(set) var kinds: [String: WorkloadFile.Kind] = [:]

    init(_ source: SourceFiles) {
        let all = source.files.filter { Kustomization.fileNames.contains($0.name) }.compactMap { file in
            file.text.flatMap(Kustomization.init).map { (file: file, kustomization: $0) }
        }
        let bases = Set(
            all.flatMap { file, kustomization in
                kustomization.manifests.map { Self.entry(file.sibling($0)).realPath }
            })
        let available = Set(source.files.map(\.realPath))
        for (file, kustomization) in all where !bases.contains(file.realPath) {
            let tree = Self.tree(of: file)
            guard
                tree.needsKustomize || !available.isSuperset(of: tree.kinds.filter { $0.value == .yaml }.keys)
            else {
                kinds.merge(tree.kinds) { first, _ in first }
                continue
            }
            let arguments =
                (tree.needsHelm ? ["--enable-helm"] : []) + [RenderCommand.argument(file.directory)]
            let command = RenderCommand(
                programs: RenderCommand.kustomize, arguments: arguments, file: file.path)
            renderings.append(
                Rendering(
                    file: file, command: command, covers: Set(tree.kinds.keys),
                    isRequired: !kustomization.isComponent))
        }
    }

    /// Returns the kustomization of a directory, or else the file itself.
    private static func entry(_ file: SourceFiles.File) -> SourceFiles.File {
        Kustomization.fileNames.lazy.map { SourceFiles.File(file.realPath + "/" + $0) }.first(where: \.exists)
            ?? file
    }

    private static func tree(of root: SourceFiles.File) -> Tree {
        var tree = Tree()
        var waiting = [root]
        while let file = waiting.popLast() {
            guard tree.kinds.updateValue(.yaml, forKey: file.realPath) == nil,
                Kustomization.fileNames.contains(file.name),
                let kustomization = file.text.flatMap(Kustomization.init)
            else { continue }
            let plugins = kustomization.pluginFiles.map(file.sibling)
            waiting += (kustomization.manifests.map(file.sibling) + plugins).map(entry)
            for data in (kustomization.dataFiles + kustomization.chartFiles).map(file.sibling)
            where tree.kinds[data.realPath] == nil {
                tree.kinds[data.realPath] = WorkloadFile.kind(named: data.name) ?? .text
            }
            if !kustomization.chartFiles.isEmpty { tree.needsHelm = true }
            if tree.needsHelm || kustomization.changesImages
                || plugins.contains(where: { $0.text.map(Kustomization.mayChangeImages) ?? true })
            {
                tree.needsKustomize = true
            }
        }
        return tree
    }
}
