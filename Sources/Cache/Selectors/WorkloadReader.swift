import FoundationEssentials
import Support
import Workloads

/// Reads the manifests, compose files, quadlets and Dockerfiles of all sources of one command or list. Blocks.
///
/// One source may complete another, as with a release and its chart's repository, so call `finish` after the last.
package struct WorkloadReader {
    typealias Line = SelectorFile.Line

    private static let documentSuffixes = [".md", ".rst", ".adoc", ".pdf", ".png", ".jpg", ".gif", ".svg"]
    private static let documentPrefixes = ["README", "LICENSE", "NOTICE", "OWNERS", "CODEOWNERS"]
    private static let listedLimit = 20

    /// The places that may name an image and were skipped.
    package var warnings: [String] = []
    /// Only a user's command runs other programs. A node reads what it can, and warns about the rest.
    private let runsTools: Bool
    private var releases = ReleaseRenderer()
    private var gitPaths: [(file: String, reference: WorkloadFile.Reference)] = []
    /// The real paths of the directories that have been read.
    private var directories: Set<String> = []
    /// The number of releases and chart repositories so far, which make a source useful even without images.
    private(set) var chartCount = 0

    package init(runsTools: Bool) { self.runsTools = runsTools }

    /// Returns the images of a file, or of standard input.
    mutating func images(of path: String, _ kind: WorkloadFile.Kind) throws(CommandFailure) -> [Line] {
        try images(of: SourceFiles(file: path), kind: kind, named: path)
    }

    /// Returns the images of all files in a directory and below it.
    mutating func images(below directory: String) throws(CommandFailure) -> [Line] {
        let source = try SourceFiles(below: directory)
        directories.formUnion(source.directories)
        warnings += source.brokenLinks.map {
            "\($0): skipped a symbolic link whose target is missing or inaccessible"
        }
        return try images(of: source, kind: nil, named: directory)
    }

    /// Returns the images of the charts that the sources install.
    package mutating func finish() throws(CommandFailure) -> [SelectorFile.Line] {
        var lines: [Line] = []
        var failures: [String] = []
        // A chart may itself contain releases, so bound their number.
        for _ in 0..<1000 {
            guard let (file, release) = releases.next() else { break }
            let location = "\(file.name):\(release.chart.line)"
            do throws(RenderCommand.Failure) {
                guard
                    let (text, name) = try releases.render(release.chart, in: file.path, runsTools: runsTools)
                else {
                    // The chart's output may be that of another release.
                    lines += Self.lines(release.images, named: file.name)
                    continue
                }
                lines += collect(&failures) { reader throws(CommandFailure) in
                    try reader.read(text, .yaml, named: name, path: file.path ?? "-").lines
                }
                if let field = release.chart.unsupportedField {
                    warnings.append(
                        "\(location): skipped \(field) of the release; if it changes images, "
                            + releases.advice(for: release.chart))
                }
            } catch {
                let message =
                    "\(location): skipped the chart of the release \(release.chart.name): \(error.reason); "
                // If the values name images, they may be all that the chart has.
                if runsTools, release.images.isEmpty {
                    failures.append(message + releases.advice(for: release.chart))
                } else {
                    warnings.append(message + releases.advice(for: release.chart))
                    lines += Self.lines(release.images, named: file.name)
                }
            }
        }
        if releases.next() != nil { failures.append("the sources have more than 1000 releases of charts") }
        for (file, reference) in gitPaths {
            let path = reference.path.split(separator: "/").filter { $0 != "." }.map { "/" + $0 }.joined()
            guard path.isEmpty || !directories.contains(where: { $0.hasSuffix(path) }) else { continue }
            warnings.append(
                "\(file):\(reference.line): skipped the directory \(reference.path) of a Git repository; "
                    + "add it as another source")
        }
        try Self.check(failures)
        return lines
    }

    /// - Parameter kind: that of a single file.
    private mutating func images(of source: SourceFiles, kind: WorkloadFile.Kind?, named name: String)
        throws(CommandFailure) -> [Line]
    {
        var lines: [Line] = []
        var failures: [String] = []
        var covered: Set<String> = []
        let kustomize = KustomizePlan(source)
        let renderings =
            kustomize.renderings + Rendering.charts(in: source) + Rendering.composeProjects(in: source)
        for rendering in renderings where !rendering.file.isCovered(by: covered) {
            guard let found = render(rendering, failures: &failures) else { continue }
            lines += found
            covered.formUnion(rendering.covers)
        }
        var waiting = source.files.filter {
            !$0.isCovered(by: covered) || kustomize.kinds[$0.realPath] != nil
        }[...]
        var seen = Set(source.files.map(\.realPath))
        var unknown: [String] = []
        while let file = waiting.popFirst() {
            let isNamed = file.path == name
            guard let kind = isNamed ? kind : kustomize.kinds[file.realPath] ?? Self.kind(of: file) else {
                if !Self.isDocumentation(file.name) { unknown.append(file.path) }
                continue
            }
            lines += collect(&failures) { reader throws(CommandFailure) in
                // A ConfigMap may have binary files.
                let text = kind == .text ? file.text ?? "" : try SelectorFile.text(of: file.path)
                reader.releases.recordRenderedCharts(in: text)
                let (lines, findings) = try reader.read(text, kind, named: file.path, path: file.path)
                if !findings.isRecognized, !isNamed, kustomize.kinds[file.realPath] == nil, !text.isEmpty {
                    unknown.append(file.path)
                }
                let others = reader.files(
                    referredToBy: file, findings.references, isQuadlet: kind == .quadlet)
                waiting += others.filter { seen.insert($0.realPath).inserted }
                return lines
            }
        }
        try Self.check(failures)
        if !unknown.isEmpty {
            let rest = unknown.count - Self.listedLimit
            warnings.append(
                "did not understand \(pluralize(unknown.count, "file")) of \(name), which may use further images: "
                    + unknown.prefix(Self.listedLimit).joined(separator: ", ")
                    + (rest > 0 ? " and \(rest) more" : ""))
        }
        return lines
    }

    /// Returns nil if the files are to be read directly instead.
    private mutating func render(_ rendering: Rendering, failures: inout [String]) -> [Line]? {
        let command = rendering.command
        do throws(RenderCommand.Failure) {
            guard runsTools else { throw .onNode }
            let text = try command.run()
            return collect(&failures) { reader throws(CommandFailure) in
                try reader.read(text, .yaml, named: "output of \(command.text)", path: rendering.file.path)
                    .lines
            }
        } catch {
            let advice =
                runsTools
                ? "pipe in its output: \(command.text) | edgenode ... -"
                : "list the output of \(command.text)"
            guard runsTools, rendering.isRequired else {
                warnings.append("\(rendering.file.path): skipped rendering it: \(error.reason); \(advice)")
                return nil
            }
            failures.append("\(rendering.file.path) must be rendered, but \(error.reason); \(advice)")
            return []
        }
    }

    /// - Parameter path: the file that the text is, or was rendered from.
    private mutating func read(_ text: String, _ kind: WorkloadFile.Kind, named name: String, path: String)
        throws(CommandFailure) -> (lines: [Line], findings: WorkloadFile.Findings)
    {
        let name = name == "-" ? "standard input" : name
        var variables = ProcessInfo.processInfo.environment
        if kind == .yaml, text.contains("$"), let defaults = SourceFiles.File(path).sibling(".env").text {
            variables.merge(Variables.parse(environmentFile: defaults)) { own, _ in own }
        }
        let file = try WorkloadFile(text, kind: kind, named: name, variables: variables)
        warnings += file.warnings
        releases.add(file.findings, of: ReleaseRenderer.Origin(name: name, path: path == "-" ? nil : path))
        chartCount += file.findings.releases.count + file.findings.chartSources.count
        gitPaths += file.findings.gitPaths.map { (name, $0) }
        return (Self.lines(file.images, named: name), file.findings)
    }

    /// Returns the units and manifests that a quadlet refers to, and its drop-in files.
    private mutating func files(
        referredToBy file: SourceFiles.File, _ references: [WorkloadFile.Reference], isQuadlet: Bool
    ) -> [SourceFiles.File] {
        guard isQuadlet else { return [] }
        var found: [SourceFiles.File] = []
        for reference in references {
            // An absolute path is that of the machine that runs the unit.
            let name = SourceFiles.File(reference.path).name
            let candidates = reference.path.hasPrefix("/") ? [name, reference.path] : [reference.path, name]
            if let other = candidates.map(file.sibling).first(where: \.exists) {
                found.append(other)
            } else if !reference.isOptional {
                warnings.append(
                    "\(file.path):\(reference.line): skipped \(reference.path), which is not next to it")
            }
        }
        // systemd also applies the drop-ins of the type, of a template, and of each prefix that ends with a dash.
        let type = file.name.split(separator: ".").last ?? ""
        let prefixes = file.name.indices.filter { "-@".contains(file.name[$0]) }.map {
            "\(file.name[...$0]).\(type)"
        }
        for name in [file.name, String(type)] + prefixes {
            found += ((try? SourceFiles(below: file.sibling(name + ".d").path))?.files ?? []).filter {
                $0.name.hasSuffix(".conf")
            }
        }
        return found
    }

    private mutating func collect(
        _ failures: inout [String], _ body: (inout WorkloadReader) throws(CommandFailure) -> [Line]
    ) -> [Line] {
        do { return try body(&self) } catch {
            failures.append(error.message)
            return []
        }
    }

    static func kind(of file: SourceFiles.File) -> WorkloadFile.Kind? {
        guard file.name.hasSuffix(".json") else { return WorkloadFile.kind(named: file.path) }
        return file.text?.contains("\"apiVersion\"") ?? true ? .yaml : nil
    }

    private static func isDocumentation(_ name: String) -> Bool {
        documentSuffixes.contains(where: name.lowercased().hasSuffix)
            || documentPrefixes.contains(where: name.hasPrefix)
    }

    private static func lines(_ images: [WorkloadFile.Image], named name: String) -> [Line] {
        images.map {
            Line(
                name: "oci:\($0.name)", location: "\(name):\($0.line)", isInferred: $0.isInferred,
                isForClients: true, platform: $0.platform)
        }
    }

    private static func check(_ failures: [String]) throws(CommandFailure) {
        guard !failures.isEmpty else { return }
        throw CommandFailure(.badData, failures.prefix(listedLimit).joined(separator: "\n"))
    }
}
