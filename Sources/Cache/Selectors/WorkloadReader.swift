import FoundationEssentials
import Glibc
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

    package private(set) var warnings: [SourceWarning] = []
    /// What could not be read so far. The other files still yield their images.
    private(set) var failures: [CommandFailure] = []
    /// Only a user's command runs other programs. A node reads what it can, and warns about the rest.
    let isForCommand: Bool
    private let environment = ProcessInfo.processInfo.environment
    private var releases = ReleaseRenderer()
    private var gitPaths: [(file: String, reference: WorkloadFile.Reference)] = []
    /// The real paths of the directories that have been read.
    private var directories: Set<String> = []
    /// The number of releases and chart repositories so far, which make a source useful even without images.
    private(set) var chartCount = 0

    package init(isForCommand: Bool) { self.isForCommand = isForCommand }

    mutating func warn(_ text: String, kind: SourceWarning.Kind = .skipped) {
        warnings.append(SourceWarning(kind, text))
    }

    /// Returns the images of a file, or of standard input.
    mutating func images(of path: String, _ kind: WorkloadFile.Kind) throws(CommandFailure) -> [Line] {
        try images(of: SourceFiles(file: path), kind: kind, named: path)
    }

    /// Returns the images of all files in a directory and below it.
    mutating func images(below directory: String) throws(CommandFailure) -> [Line] {
        let source = try SourceFiles(below: directory)
        directories.formUnion(source.directories)
        for link in source.brokenLinks { warn("\(link): skipped a symbolic link whose target is missing") }
        return try images(of: source, kind: nil, named: directory)
    }

    /// Returns the images of the charts that the sources install.
    /// - Throws: the failures of all sources.
    package mutating func finish() throws(CommandFailure) -> [SelectorFile.Line] {
        var lines: [Line] = []
        // A chart may itself contain releases, so bound their number.
        for _ in 0..<1000 {
            guard let (file, release) = releases.next() else { break }
            let location = "\(file.name):\(release.chart.line)"
            do throws(RenderCommand.Failure) {
                guard
                    let (text, name) = try releases.render(
                        release.chart, in: file.path, runsTools: isForCommand)
                else {
                    // The chart's output may be that of another release.
                    lines += Self.lines(release.images, named: file.name)
                    continue
                }
                lines += add(output: text, named: name, of: file.path ?? "-")
                if let field = release.chart.unsupportedField {
                    warn(
                        "\(location): skipped \(field) of the release; if it changes images, "
                            + releases.advice(for: release.chart))
                }
            } catch {
                let message =
                    "\(location): skipped the chart of the release \(release.chart.name): \(error.reason); "
                // If the values name images, they may be all that the chart has.
                if isForCommand, release.images.isEmpty {
                    fail(message + releases.advice(for: release.chart))
                } else {
                    warn(message + releases.advice(for: release.chart))
                    lines += Self.lines(release.images, named: file.name)
                }
            }
        }
        if releases.next() != nil { fail("the sources have more than 1000 releases of charts") }
        for (file, reference) in gitPaths {
            let path = reference.path.split(separator: "/").filter { $0 != "." }.map { "/" + $0 }.joined()
            guard path.isEmpty || !directories.contains(where: { $0.hasSuffix(path) }) else { continue }
            warn(
                "\(file):\(reference.line): skipped the directory \(reference.path) of a Git repository; "
                    + "add it as another source")
        }
        guard !failures.isEmpty else { return lines }
        var seen: Set<String> = []
        throw CommandFailure(
            failures.allSatisfy { $0.status == .noInput } ? .noInput : .badData,
            failures.map(\.message).filter { seen.insert($0).inserted }.prefix(Self.listedLimit)
                .joined(separator: "\n"))
    }

    /// - Parameter kind: that of a single file.
    private mutating func images(of source: SourceFiles, kind: WorkloadFile.Kind?, named name: String)
        throws(CommandFailure) -> [Line]
    {
        var lines: [Line] = []
        var covered: Set<String> = []
        let kustomize = try KustomizePlan(source)
        for rendering in try kustomize.renderings + Rendering.charts(in: source)
        where !rendering.file.isCovered(by: covered) {
            guard let found = render(rendering) else { continue }
            lines += found
            covered.formUnion(rendering.covers)
        }
        var waiting = source.files.filter {
            !$0.isCovered(by: covered) || kustomize.kinds[$0.realPath] != nil
        }[...]
        var seen = Set(source.files.map(\.realPath))
        var workloads: [(file: SourceFiles.File, workload: WorkloadFile)] = []
        var unknown: [SourceFiles.File] = []
        var mayNameImages = false
        while let file = waiting.popFirst() {
            let isNamed = file.path == name
            do throws(CommandFailure) {
                let known = isNamed ? kind : kustomize.kinds[file.realPath]
                guard let kind = known == nil ? try Self.kind(of: file) : known else {
                    if !Self.isDocumentation(file.name) {
                        unknown.append(file)
                        mayNameImages = mayNameImages || Self.mayNameImages(file)
                    }
                    continue
                }
                // A ConfigMap may have binary files.
                let text = kind == .text ? try file.textUnlessBinary() : try UserFile.text(of: file.path)
                releases.recordRenderedCharts(in: text)
                let workload = WorkloadFile(
                    text, kind: kind, named: Self.name(of: file.path), at: file.path, environment: environment
                )
                workloads.append((file, workload))
                if !workload.findings.isRecognized, !isNamed, kustomize.kinds[file.realPath] == nil,
                    !text.isEmpty
                {
                    unknown.append(file)
                }
                guard kind == .quadlet else { continue }
                let others = try files(referredToBy: file, workload.findings.references)
                waiting += others.filter { seen.insert($0.realPath).inserted }
            } catch { failures.append(error) }
        }
        // A part of a compose project means what that project's variables make of it. Files in a cycle are parts of
        // themselves, and must report that.
        let parts = Set(
            workloads.flatMap { file, workload in
                let paths = workload.findings.parts.map { SourceFiles.File($0).realPath }
                return paths.contains(file.realPath) ? [] : paths
            })
        for (file, workload) in workloads where !parts.contains(file.realPath) {
            lines += add(workload, named: Self.name(of: file.path), path: file.path)
        }
        warn(about: unknown.filter { !parts.contains($0.realPath) }, of: name, mayNameImages: mayNameImages)
        return lines
    }

    private mutating func warn(about unknown: [SourceFiles.File], of source: String, mayNameImages: Bool) {
        guard !unknown.isEmpty else { return }
        let rest = unknown.count - Self.listedLimit
        warn(
            "did not understand \(pluralize(unknown.count, "file")) of \(source), which may use further images: "
                + unknown.prefix(Self.listedLimit).map(\.path).joined(separator: ", ")
                + (rest > 0 ? " and \(rest) more" : ""), kind: mayNameImages ? .skipped : .doubt)
    }

    /// Returns nil if the files are to be read directly instead.
    private mutating func render(_ rendering: Rendering) -> [Line]? {
        let command = rendering.command
        do throws(RenderCommand.Failure) {
            guard isForCommand else { throw .onNode }
            return add(output: try command.run(), named: "output of \(command.text)", of: rendering.file.path)
        } catch {
            let advice =
                isForCommand
                ? "pipe in its output: \(command.text) | edgenode ... -"
                : "list the output of \(command.text)"
            guard isForCommand, rendering.isRequired else {
                warn("\(rendering.file.path): skipped rendering it: \(error.reason); \(advice)")
                return nil
            }
            fail("\(rendering.file.path) must be rendered, but \(error.reason); \(advice)")
            return []
        }
    }

    /// - Parameter path: the file from which a tool has rendered the text.
    private mutating func add(output text: String, named name: String, of path: String) -> [Line] {
        add(
            WorkloadFile(text, kind: .yaml, named: name, at: path, environment: environment), named: name,
            path: path)
    }

    private mutating func add(_ file: WorkloadFile, named name: String, path: String) -> [Line] {
        failures += file.failures
        warnings += file.warnings
        if file.failures.isEmpty {
            releases.add(
                file.findings, of: ReleaseRenderer.Origin(name: name, path: path == "-" ? nil : path))
        }
        chartCount += file.findings.releases.count + file.findings.chartSources.count
        gitPaths += file.findings.gitPaths.map { (name, $0) }
        return Self.lines(file.images, named: name)
    }

    private mutating func fail(_ message: String) { failures.append(CommandFailure(.badData, message)) }

    /// Returns the units and manifests that a quadlet refers to, and its drop-in files.
    private mutating func files(referredToBy file: SourceFiles.File, _ references: [WorkloadFile.Reference])
        throws(CommandFailure) -> [SourceFiles.File]
    {
        var found: [SourceFiles.File] = []
        for reference in references {
            // An absolute path is that of the machine that runs the unit.
            let name = SourceFiles.File(reference.path).name
            let candidates = reference.path.hasPrefix("/") ? [name, reference.path] : [reference.path, name]
            if let other = try SourceFiles.firstPresent(of: candidates.map(file.sibling)) {
                found.append(other)
            } else if !reference.isOptional {
                warn(
                    "\(file.path):\(reference.line): skipped \(reference.path), which is not next to it")
            }
        }
        // systemd also applies the drop-ins of the type, of a template, and of each prefix that ends with a dash.
        let type = file.name.split(separator: ".").last ?? ""
        let prefixes = file.name.indices.filter { "-@".contains(file.name[$0]) }.map {
            "\(file.name[...$0]).\(type)"
        }
        for name in [file.name, String(type)] + prefixes {
            found += try file.sibling(name + ".d").filesBelow().filter { $0.name.hasSuffix(".conf") }
        }
        return found
    }

    static func kind(of file: SourceFiles.File) throws(CommandFailure) -> WorkloadFile.Kind? {
        guard file.name.hasSuffix(".json") else { return WorkloadFile.kind(named: file.path) }
        return try UserFile.text(of: file.path).contains("\"apiVersion\"") ? .yaml : nil
    }

    /// Judges a file of an unknown format, such as a script. Pipes, devices, large files and binary ones are data.
    private static func mayNameImages(_ file: SourceFiles.File) -> Bool {
        guard (try? UserFile.type(of: file.path)) == S_IFREG else { return false }
        do throws(TextFileError) {
            return WorkloadFile.mentionsImage(try TextFile(file.path, limit: 1 << 20).text)
        } catch {
            if case .unreadable = error { return true }
            return false
        }
    }

    private static func name(of path: String) -> String { path == "-" ? "standard input" : path }

    private static func isDocumentation(_ name: String) -> Bool {
        documentSuffixes.contains(where: name.lowercased().hasSuffix)
            || documentPrefixes.contains(where: name.hasPrefix)
    }

    private static func lines(_ images: [WorkloadFile.Image], named name: String) -> [Line] {
        images.map {
            Line(
                name: "oci:\($0.name)", location: "\($0.file.map(Self.name) ?? name):\($0.line)",
                isInferred: $0.isInferred,
                isForClients: true, platform: $0.platform)
        }
    }
}
