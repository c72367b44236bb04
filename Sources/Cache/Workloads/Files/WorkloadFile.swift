import OCI
import Support

/// The images that a Kubernetes manifest, a compose file, a quadlet or a Dockerfile uses.
package struct WorkloadFile: Sendable {
    package enum Kind: Sendable {
        case yaml, dockerfile, quadlet
        /// A file of any format, such as the content of a ConfigMap.
        case text
    }

    package struct Image: Sendable, Hashable {
        package let name: String
        package let line: Int
        /// Whether only its form suggests that the value is an image, because the schema of its field is unknown.
        package var isInferred = false
        /// The `platform` of a compose service.
        package var platform: Platform?
        /// The path of the file of a compose project that has the line.
        package var file: String?
    }

    /// Another file or directory that names further images.
    package struct Reference: Sendable, Hashable {
        package let path: String
        package let line: Int
        /// Whether it rarely names an image, so that its absence is not reported.
        package var isOptional = false
    }

    /// A chart, and what its values reveal without rendering it.
    package struct Release: Sendable {
        package let chart: ChartRelease
        package let images: [Image]
    }

    /// Something that prevents the file, or one of its images, from being read.
    struct Problem: Error, Hashable {
        let line: Int
        let reason: String
        /// For a warning: see `SourceWarning`.
        var kind = SourceWarning.Kind.skipped
        var image: String?
        /// The path of the file of a compose project that has the line.
        var file: String?

        func message(in name: String) -> String { "\(name):\(line): \(reason)" }
    }

    package struct Findings: Sendable {
        package var images: [Image] = []
        /// False for a file of an unknown schema.
        package var isRecognized = false
        /// Paths relative to this file.
        package var references: [Reference] = []
        /// The directories of Git repositories that Flux or Argo CD applies.
        package var gitPaths: [Reference] = []
        package var releases: [Release] = []
        package var chartSources: [ChartRelease.Source] = []
        /// The paths of the files that a compose project includes or merges, which are no projects of their own.
        package var parts: [String] = []
        var warnings: [Problem] = []
        var problems: [Problem] = []
        /// The failures to read other files.
        var failures: [CommandFailure] = []

        mutating func warn(_ line: Int, _ reason: String, kind: SourceWarning.Kind = .skipped) {
            warnings.append(Problem(line: line, reason: reason, kind: kind))
        }
    }

    package let findings: Findings
    package let warnings: [SourceWarning]
    /// Why the file, or a part of it, cannot be read.
    package let failures: [CommandFailure]
    /// After a failure, only the images of a compose project's other services.
    package let images: [Image]

    /// Blocks, because a compose file may need further files.
    /// - Parameters:
    ///   - name: the name for messages.
    ///   - path: the file that has the text, or `-` for standard input.
    ///   - environment: the values for `${NAME}` in a compose file, which have precedence over its `.env`.
    package init(
        _ text: String, kind: Kind, named name: String, at path: String, environment: [String: String]
    ) {
        func describe(_ problem: Problem) -> String {
            problem.message(in: problem.file == path ? name : problem.file ?? name)
        }
        var found = Findings()
        switch kind {
        case .yaml: found = YAMLImages(text, at: path, environment: environment).findings
        case .quadlet: found = QuadletImages(text).findings
        case .dockerfile:
            found.images = DockerfileImages.read(text, problems: &found.problems)
            found.isRecognized = true
        case .text:
            let words = ImageText(text, key: "", line: 1)
            found.images = words.images
            found.warnings = words.warnings
        }
        // Aliases repeat the problems of their anchors, and the variants of a compose project those of their files.
        func ordered(_ problems: [Problem]) -> [Problem] {
            Set(problems).sorted { ($0.file ?? "", $0.line, $0.reason) < ($1.file ?? "", $1.line, $1.reason) }
        }
        findings = found
        warnings = ordered(found.warnings).map { SourceWarning($0.kind, describe($0), image: $0.image) }
        // A variable or a service may be missing only because another file cannot be read.
        failures =
            found.failures.isEmpty
            ? ordered(found.problems).map { CommandFailure(.badData, describe($0)) } : found.failures
        var seen: Set<Image> = []
        images = found.images.filter {
            (found.problems.isEmpty || $0.file != nil) && seen.insert($0).inserted
        }
    }

    /// Returns whether a text of any format seems to name an image.
    package static func mentionsImage(_ text: String) -> Bool {
        let words = ImageText(text.replacing(" = ", with: "="), key: "", line: 1)
        return !words.images.isEmpty || words.warnings.contains { $0.kind == .skipped }
    }

    /// Recognizes a file by its name.
    package static func kind(named path: String) -> Kind? {
        let name = path.split(separator: "/").last?.lowercased() ?? ""
        if [".yaml", ".yml"].contains(where: name.hasSuffix) { return .yaml }
        // A drop-in file is in a directory such as till.container.d.
        let directory = path.split(separator: "/").dropLast().last ?? ""
        let isQuadlet = QuadletImages.types.contains {
            name.hasSuffix(".\($0)") || name.hasSuffix(".conf") && directory.hasSuffix("\($0).d")
        }
        if isQuadlet { return .quadlet }
        let isDockerfile = ["dockerfile", "containerfile"].contains {
            name == $0
                || name.hasPrefix($0 + ".")
                    && ![".dockerignore", ".md", ".go", ".txt"].contains(where: name.hasSuffix)
                || name.hasSuffix("." + $0)
        }
        return isDockerfile ? .dockerfile : nil
    }

    /// Recognizes a file by its first line that is not a comment. No line of a list of names looks like these.
    package static func kind(of text: String) -> Kind? {
        let first = text.split(whereSeparator: \.isNewline).lazy.map {
            $0.split(whereSeparator: \.isWhitespace)
        }
        .first { $0.first.map { !$0.hasPrefix("#") && !$0.hasPrefix(";") } ?? false }
        guard let word = first?.first else { return nil }
        let sections = ["unit", "service", "install", "quadlet"] + QuadletImages.types
        if sections.contains(where: { word.lowercased() == "[\($0)]" }) { return .quadlet }
        if word.hasPrefix("---") || word.hasPrefix("{") || word == "%YAML" || word.hasSuffix(":") {
            return .yaml
        }
        return first?.count ?? 0 > 1 && ["from", "arg"].contains(word.lowercased()) ? .dockerfile : nil
    }
}
