import Support
import Workloads

/// A part of a source whose meaning another tool decides.
struct Rendering {
    let file: SourceFiles.File
    let command: RenderCommand
    /// The real paths of the files and directories that the output replaces.
    let covers: Set<String>
    /// False if the files may name all their images themselves, so that a missing tool is only a warning.
    var isRequired = true

    /// Returns a rendering for each chart, and one for each further values file in a chart's directory.
    static func charts(in source: SourceFiles) throws(CommandFailure) -> [Rendering] {
        let subcharts = Set(
            source.files.filter { $0.name == "Chart.yaml" }.map { $0.sibling("charts").realPath })
        return try source.files.map { file throws(CommandFailure) -> Rendering? in
            let isValues = file.name.contains("values") && WorkloadFile.kind(named: file.name) == .yaml
            guard file.name == "Chart.yaml" || isValues, !file.isCovered(by: subcharts),
                let chart = try file.sibling("Chart.yaml").textIfPresent()
            else { return nil }
            let directory = RenderCommand.argument(file.directory)
            if isValues {
                guard file.name != "values.yaml" || source.directories.isEmpty else { return nil }
                let arguments = [directory, "--values", RenderCommand.argument(file.path)]
                let command = RenderCommand(
                    programs: RenderCommand.helm, arguments: arguments, file: file.path)
                return Rendering(file: file, command: command, covers: [file.realPath], isRequired: false)
            }
            var needsHelm =
                try file.sibling("charts").exists() || source.directories.isEmpty
                || chart.contains("dependencies:")
            for template in try file.sibling("templates").filesBelow() where !needsHelm {
                needsHelm = try template.textUnlessBinary().contains("{{")
            }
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
        .compactMap(\.self)
    }
}
