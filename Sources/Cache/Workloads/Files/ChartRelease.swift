/// A Helm chart that a controller installs: Flux's `HelmRelease`, a source of Argo CD's `Application`, or k3s's
/// `HelmChart`.
package struct ChartRelease: Sendable, Equatable {
    /// The kind, name and namespace of a Flux source.
    package struct SourceName: Sendable, Equatable {
        package let kind: String
        package let name: String
        package let namespace: String?
    }

    /// Flux's `HelmRepository` or `OCIRepository`.
    package struct Source: Sendable, Equatable {
        package let name: SourceName
        package let url: String
        package let version: String?

        init?(_ root: YAMLNode) {
            guard let kind = root["kind"]?.scalar, ["HelmRepository", "OCIRepository"].contains(kind),
                let name = root["metadata"]?["name"]?.scalar, let url = root["spec"]?["url"]?.scalar
            else { return nil }
            self.name = SourceName(kind: kind, name: name, namespace: root["metadata"]?["namespace"]?.scalar)
            self.url = url
            version = (root["spec"]?["ref"]?["semver"] ?? root["spec"]?["ref"]?["tag"])?.scalar
        }
    }

    package let line: Int
    package var name: String
    /// Empty if the source's URL includes the chart.
    package var chart = ""
    package var version: String?
    /// The URL of the repository, unless `source` refers to it.
    package var repository: String?
    package var source: SourceName?
    /// Values as YAML documents. Later ones take precedence.
    package var values: [String] = []
    /// Arguments of `helm --set`.
    package var parameters: [String] = []
    /// A field that may change the images and depends on other objects or files.
    package var unsupportedField: String?

    /// Returns the releases of an object.
    static func all(in root: YAMLNode) -> [ChartRelease] {
        guard let spec = root["spec"] else { return [] }
        var release = ChartRelease(line: root.line, name: root["metadata"]?["name"]?.scalar ?? "release")
        release.version = spec["version"]?.scalar
        switch root["kind"]?.scalar {
        case "HelmRelease":
            return [release.flux(spec, namespace: root["metadata"]?["namespace"]?.scalar)].compactMap(\.self)
        case "HelmChart" where root["apiVersion"]?.scalar?.contains("cattle.io") == true:
            return [release.k3s(spec)]
        case "Application": return argoSources(of: root).compactMap(release.argo)
        default: return []
        }
    }

    /// Returns the sources of an Argo CD `Application`, or of the template of an `ApplicationSet`.
    static func argoSources(of root: YAMLNode) -> [YAMLNode] {
        guard root["apiVersion"]?.scalar?.hasPrefix("argoproj.io/") == true,
            root["kind"]?.scalar?.hasPrefix("Application") == true,
            let spec = root["spec"]?["template"]?["spec"] ?? root["spec"]
        else { return [] }
        return spec["sources"]?.sequence ?? [spec["source"]].compactMap(\.self)
    }

    private func flux(_ spec: YAMLNode, namespace: String?) -> ChartRelease? {
        guard let chart = spec["chart"]?["spec"] ?? spec["chart"] ?? spec["chartRef"] else { return nil }
        var release = self
        release.name = spec["releaseName"]?.scalar ?? name
        release.chart = chart["chart"]?.scalar ?? ""
        release.version = chart["version"]?.scalar
        let source = chart["sourceRef"] ?? chart
        release.source = SourceName(
            kind: source["kind"]?.scalar ?? "", name: source["name"]?.scalar ?? "",
            namespace: source["namespace"]?.scalar ?? namespace)
        release.values = [spec["values"]?.flowText].compactMap(\.self)
        release.unsupportedField =
            ["valuesFrom", "postRenderers"].first { spec[$0] != nil }
            ?? ["valuesFiles"].first { chart[$0] != nil }
        return release
    }

    private func k3s(_ spec: YAMLNode) -> ChartRelease {
        var release = self
        release.chart = spec["chart"]?.scalar ?? ""
        release.repository = spec["repo"]?.scalar
        release.values = [spec["valuesContent"]?.scalar, spec["values"]?.flowText].compactMap(\.self)
        release.parameters = (spec["set"]?.mergedEntries ?? []).map { "\($0.key)=\($0.value.scalar ?? "")" }
        release.unsupportedField = spec["valuesSecrets"] == nil ? nil : "valuesSecrets"
        return release
    }

    private func argo(_ source: YAMLNode) -> ChartRelease? {
        guard let chart = source["chart"]?.scalar else { return nil }
        let helm = source["helm"]
        var release = self
        release.name = helm?["releaseName"]?.scalar ?? name
        release.chart = chart
        release.version = source["targetRevision"]?.scalar
        // Argo CD omits the scheme of a registry.
        release.repository = source["repoURL"]?.scalar.map { $0.contains("://") ? $0 : "oci://\($0)" }
        release.values = [helm?["valuesObject"]?.flowText ?? helm?["values"]?.scalar].compactMap(\.self)
        release.parameters = (helm?["parameters"]?.sequence ?? []).map {
            "\($0["name"]?.scalar ?? "")=\(($0["value"]?.scalar ?? "").replacing(",", with: "\\,"))"
        }
        release.unsupportedField = ["valueFiles", "fileParameters"].first { helm?[$0] != nil }
        return release
    }
}
