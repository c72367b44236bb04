import FoundationEssentials
import Glibc
import Support
import Workloads

/// Collects the releases of charts in the sources, and renders them with helm.
struct ReleaseRenderer {
    struct Origin {
        /// The name for messages.
        let name: String
        /// Nil for standard input.
        let path: String?
    }

    typealias Failure = RenderCommand.Failure

    private var waiting: ArraySlice<(Origin, WorkloadFile.Release)> = []
    private var sources: [ChartRelease.Source] = []
    /// The charts whose output the user has supplied.
    private var renderedCharts: Set<Substring> = []

    mutating func add(_ findings: WorkloadFile.Findings, of origin: Origin) {
        waiting += findings.releases.map { (origin, $0) }
        sources += findings.chartSources
    }

    /// Notes the comments with which helm begins each document: `# Source: CHART/templates/FILE`.
    mutating func recordRenderedCharts(in text: String) {
        let prefix = "# Source: "
        for row in text.utf8.split(separator: UInt8(ascii: "\n")) where row.starts(with: prefix.utf8) {
            renderedCharts.insert(Substring(row.dropFirst(prefix.utf8.count)).prefix { $0 != "/" })
        }
    }

    mutating func next() -> (Origin, WorkloadFile.Release)? { waiting.popFirst() }

    /// Returns helm's output and a name for it, or nil if the sources already contain the chart's output. Blocks.
    func render(_ release: ChartRelease, in path: String?, runsTools: Bool) throws(RenderCommand.Failure)
        -> (text: String, name: String)?
    {
        guard !renderedCharts.contains(chartName(of: release)) else { return nil }
        guard runsTools else { throw .onNode }
        guard let arguments = arguments(for: release) else {
            throw Failure(reason: "the sources define no Helm or OCI repository for it")
        }
        // Values may contain passwords. Only this user can enter the directory.
        var template = Array(
            ((ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp") + "/edgenode-XXXXXX").utf8CString)
        let created = template.withUnsafeMutableBufferPointer {
            $0.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
        }
        guard let directory = created else {
            throw Failure(reason: "a temporary directory cannot be created")
        }
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var options = release.parameters.map { "--set=\($0)" }
        for (index, values) in release.values.enumerated() {
            let file = "\(directory)/values-\(index).yaml"
            guard FileManager.default.createFile(atPath: file, contents: Data(values.utf8)) else {
                throw Failure(reason: "\(file) cannot be written")
            }
            options.append("--values=\(file)")
        }
        let command = RenderCommand(programs: RenderCommand.helm, arguments: arguments, file: path)
        return (try command.run(options: options), "the chart of the release \(release.name)")
    }

    /// Returns how the user can supply the images of a release.
    func advice(for release: ChartRelease) -> String {
        // A URL may contain a password.
        let known = arguments(for: release).flatMap { $0.contains { $0.contains("@") } ? nil : $0 }
        let values = release.values.isEmpty && release.unsupportedField == nil ? [] : ["--values=FILE"]
        let arguments = values + (known ?? ["REPOSITORY/\(chartName(of: release))"])
        let command = RenderCommand(programs: RenderCommand.helm, arguments: arguments, file: nil)
        return "add the chart's output as another source: \(command.text) | edgenode ... -"
    }

    private func chartName(of release: ChartRelease) -> Substring {
        let path =
            release.chart.isEmpty ? source(of: release)?.url ?? release.source?.name ?? "" : release.chart
        return path.split(separator: "/").last ?? ""
    }

    /// Returns nil unless exactly one definition fits. Kustomize often adds the namespaces later.
    private func source(of release: ChartRelease) -> ChartRelease.Source? {
        let named = sources.filter {
            $0.name.kind == release.source?.kind && $0.name.name == release.source?.name
        }
        let exact = named.filter { $0.name == release.source }
        let candidates = exact.isEmpty ? named : exact
        return candidates.first.flatMap { first in
            candidates.allSatisfy { $0.url == first.url && $0.version == first.version } ? first : nil
        }
    }

    private func arguments(for release: ChartRelease) -> [String]? {
        let source = source(of: release)
        let url = release.repository ?? source?.url
        var options = (release.version ?? source?.version).map { ["--version=\($0)"] } ?? []
        var chart = release.chart
        if let url, url.hasPrefix("oci://") {
            chart = chart.isEmpty ? url : url + (url.hasSuffix("/") ? "" : "/") + chart
        } else {
            // Helm would read any other chart from this machine's files.
            guard ["https://", "http://", "oci://"].contains(where: (url ?? chart).hasPrefix) else {
                return nil
            }
            options += url.map { ["--repo=\($0)"] } ?? []
        }
        return options + ["--", release.name, chart]
    }
}
