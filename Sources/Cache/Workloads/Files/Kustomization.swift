/// The files that a kustomization refers to, and whether it changes their images.
package struct Kustomization {
    package static let fileNames = ["kustomization.yaml", "kustomization.yml", "Kustomization"]

    /// The files, directories and URLs of resources, components and patches.
    package let manifests: [String]
    /// The files from which ConfigMaps are generated.
    package let dataFiles: [String]
    /// The files that configure transformers, generators and replacements.
    package let pluginFiles: [String]
    /// The directory of charts and their values files. It is empty if no chart is used.
    package let chartFiles: [String]
    package let changesImages: Bool
    package let isComponent: Bool

    /// Returns nil for invalid YAML, and for Flux's resource of the same name.
    package init?(_ text: String) {
        guard let root = YAMLParser.firstMapping(in: text),
            root["apiVersion"]?.scalar?.contains("fluxcd") != true
        else { return nil }
        func items(_ keys: String...) -> [YAMLNode] { keys.compactMap { root[$0]?.sequence }.flatMap(\.self) }
        // Some entries may be either a path or a document.
        func paths(_ nodes: [YAMLNode]) -> [String] {
            nodes.compactMap { ($0["path"] ?? $0).scalar }.filter { !$0.contains("\n") }
        }
        let manifestPaths = paths(
            items("resources", "bases", "components", "patches", "patchesStrategicMerge", "patchesJson6902"))
        manifests = manifestPaths
        func files(_ keys: [String], of entries: [YAMLNode]) -> [String] {
            let fields: [YAMLNode] = entries.flatMap { entry in keys.compactMap { entry[$0] } }
            return paths(fields.flatMap { (field: YAMLNode) -> [YAMLNode] in field.sequence ?? [field] })
        }
        dataFiles = files(["files", "envs", "env"], of: items("configMapGenerator")).compactMap {
            $0.split(separator: "=").last.map(String.init)
        }
        let plugins = items("transformers", "generators", "replacements")
        pluginFiles = paths(plugins)
        let charts = items("helmCharts", "helmChartInflationGenerator")
        let values = files(["valuesFile", "additionalValuesFiles"], of: charts)
        chartFiles = charts.isEmpty ? [] : [root["helmGlobals"]?["chartHome"]?.scalar ?? "charts"] + values
        let inlinePatches = items("patches", "patchesStrategicMerge", "patchesJson6902")
            .compactMap { ($0["patch"] ?? $0).scalar }.filter { !manifestPaths.contains($0) }
        changesImages =
            !items("images", "imageTags").isEmpty || plugins.contains { Self.mayChangeImages($0.flowText) }
            || inlinePatches.contains(where: Self.mentionsImages)
        isComponent = root["kind"]?.scalar == "Component"
    }

    /// Judges the configuration of a transformer, a generator or a replacement.
    package static func mayChangeImages(_ text: String) -> Bool {
        mentionsImages(text) || ["helm", "function"].contains { text.lowercased().contains($0) }
    }

    private static func mentionsImages(_ text: String) -> Bool {
        text.lowercased().replacing("imagepull", with: "").contains("image")
    }
}
