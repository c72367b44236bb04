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
        var warnings: [Problem] = []
        var problems: [Problem] = []

        mutating func warn(_ line: Int, _ reason: String) {
            warnings.append(Problem(line: line, reason: reason))
        }
    }

    package let findings: Findings
    /// The places that may name an image and were skipped, each with the file's name and the line.
    package let warnings: [String]

    package var images: [Image] { findings.images }

    /// - Parameter variables: the values for `${NAME}` in a compose file.
    /// - Throws: `CommandFailure.badData` that names each problem with its line.
    package init(_ text: String, kind: Kind, named name: String, variables: [String: String] = [:])
        throws(CommandFailure)
    {
        func describe(_ problem: Problem) -> String { "\(name):\(problem.line): \(problem.reason)" }
        var found = Findings()
        switch kind {
        case .yaml: found = YAMLImages(text, variables: variables).findings
        case .quadlet: found = QuadletImages(text).findings
        case .dockerfile:
            found.images = DockerfileImages.read(text, problems: &found.problems)
            found.isRecognized = true
        case .text:
            let words = ImageText(text, key: "", line: 1)
            found.images = words.images
            found.warnings = words.warnings
        }
        guard found.problems.isEmpty else {
            // Aliases repeat the problems of their anchors.
            var seen: Set<Problem> = []
            let problems = found.problems.filter { seen.insert($0).inserted }
            throw CommandFailure(.badData, problems.prefix(20).map(describe).joined(separator: "\n"))
        }
        findings = found
        warnings = Set(found.warnings).sorted { ($0.line, $0.reason) < ($1.line, $1.reason) }.map(describe)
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
