import Workloads

/// A part of a source whose meaning another tool decides.
struct Rendering {
    let file: SourceFiles.File
    let command: RenderCommand
    /// The real paths of the files and directories that the output replaces.
    var covers: Set<String>
    /// False if the files may name all their images themselves, so that a missing tool is only a warning.
    var isRequired = true

    /// Returns a rendering for each chart, and one for each further values file in a chart's directory.
    static func charts(in source: SourceFiles) -> [Rendering] {
        let subcharts = Set(
            source.files.filter { $0.name == "Chart.yaml" }.map { $0.sibling("charts").realPath })
        return source.files.compactMap { file in
            let isValues = file.name.contains("values") && WorkloadFile.kind(named: file.name) == .yaml
            guard file.name == "Chart.yaml" || isValues, !file.isCovered(by: subcharts),
                let chart = file.sibling("Chart.yaml").text
            else { return nil }
            let directory = RenderCommand.argument(file.directory)
            if isValues {
                guard file.name != "values.yaml" || source.directories.isEmpty else { return nil }
                let arguments = [directory, "--values", RenderCommand.argument(file.path)]
                let command = RenderCommand(
                    programs: RenderCommand.helm, arguments: arguments, file: file.path)
                return Rendering(file: file, command: command, covers: [file.realPath], isRequired: false)
            }
            let templates = (try? SourceFiles(below: file.sibling("templates").path))?.files ?? []
            let needsHelm =
                source.directories.isEmpty || chart.contains("dependencies:") || file.sibling("charts").exists
                || templates.contains { $0.text?.contains("{{") == true }
            guard needsHelm else { return nil }
            let parts = [
                "Chart.yaml", "Chart.lock", "values.yaml", "values.schema.json", "templates", "charts",
                "crds", "ci",
            ]
            return Rendering(
                file: file,
                command: RenderCommand(programs: RenderCommand.helm, arguments: [directory], file: file.path),
                covers: Set(parts.map { file.sibling($0).realPath }))
        }
    }

    /// Returns a rendering for each compose file that takes images from files outside the source, or through
    /// `include` or `extends`.
    static func composeProjects(in source: SourceFiles) -> [Rendering] {
        var renderings: [Rendering] = []
        var included: Set<String> = []
        for file in source.files where WorkloadFile.kind(named: file.name) == .yaml {
            if let compose = file.text.flatMap({ ComposeFile($0, named: file.name) }), compose.needsOtherFiles
            {
                let includes = Set(compose.includes.map { file.sibling($0).realPath }).subtracting([
                    file.realPath
                ])
                included.formUnion(includes)
                renderings.append(Rendering(composing: [file], covers: includes.union([file.realPath])))
            }
            // The file is read without its override too, because it is often deployed alone.
            if source.directories.isEmpty, let override = override(of: file) {
                var merged = Rendering(composing: [file, override], covers: [])
                merged.isRequired = false
                renderings.append(merged)
            }
        }
        let outermost = renderings.filter { !included.contains($0.file.realPath) }
        // Compose reports files that include each other.
        return outermost.isEmpty ? renderings : outermost
    }

    /// Returns the file that compose merges into this one by default, if that may change an image.
    private static func override(of file: SourceFiles.File) -> SourceFiles.File? {
        func names(_ infix: String) -> [String] {
            ["compose", "docker-compose"].flatMap { ["\($0)\(infix).yml", "\($0)\(infix).yaml"] }
        }
        guard names("").contains(file.name),
            let override = names(".override").map(file.sibling).first(where: \.exists)
        else { return nil }
        let rows = (override.text ?? "image").split(separator: "\n").map { $0.prefix { $0 != "#" } }
        return rows.contains { row in ["image", "include", "extends"].contains { row.contains($0) } }
            ? override : nil
    }
}

extension Rendering {
    fileprivate init(composing files: [SourceFiles.File], covers: Set<String>) {
        let arguments =
            files.flatMap { ["-f", RenderCommand.argument($0.path)] } + ["--profile", "*", "config"]
        let last = files[files.count - 1]
        let command = RenderCommand(programs: RenderCommand.compose, arguments: arguments, file: last.path)
        self.init(file: last, command: command, covers: covers)
    }
}
