import Glibc
import Support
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

    init(_ source: SourceFiles) throws(CommandFailure) {
        var all: [(file: SourceFiles.File, kustomization: Kustomization)] = []
        var bases: Set<String> = []
        for file in source.files {
            guard let kustomization = try Self.kustomization(in: file) else { continue }
            all.append((file, kustomization))
            for path in kustomization.manifests { bases.insert(try Self.entry(file.sibling(path)).realPath) }
        }
        let available = Set(source.files.map(\.realPath))
        for (file, kustomization) in all where !bases.contains(file.realPath) {
            let tree = try Self.tree(of: file)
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
    private static func entry(_ file: SourceFiles.File) throws(CommandFailure) -> SourceFiles.File {
        let candidates = Kustomization.fileNames.map { SourceFiles.File(file.realPath + "/" + $0) }
        return try SourceFiles.firstPresent(of: candidates) ?? file
    }

    private static func kustomization(in file: SourceFiles.File) throws(CommandFailure) -> Kustomization? {
        Kustomization.fileNames.contains(file.name)
            ? try file.textIfPresent().flatMap(Kustomization.init) : nil
    }

    private static func tree(of root: SourceFiles.File) throws(CommandFailure) -> Tree {
        var tree = Tree()
        var waiting = [root]
        while let file = waiting.popLast() {
            guard tree.kinds.updateValue(.yaml, forKey: file.realPath) == nil,
                let kustomization = try kustomization(in: file)
            else { continue }
            let plugins = kustomization.pluginFiles.map(file.sibling)
            waiting += try (kustomization.manifests.map(file.sibling) + plugins).map(entry)
            for data in (kustomization.dataFiles + kustomization.chartFiles).map(file.sibling)
            where tree.kinds[data.realPath] == nil {
                tree.kinds[data.realPath] = WorkloadFile.kind(named: data.name) ?? .text
            }
            if !kustomization.chartFiles.isEmpty { tree.needsHelm = true }
            if tree.needsHelm || kustomization.changesImages { tree.needsKustomize = true }
            for plugin in plugins where !tree.needsKustomize {
                // A plugin may also be a directory or a URL.
                let text =
                    try UserFile.type(of: plugin.path) == S_IFREG ? UserFile.text(of: plugin.path) : nil
                tree.needsKustomize = text.map(Kustomization.mayChangeImages) ?? true
            }
        }
        return tree
    }
}
