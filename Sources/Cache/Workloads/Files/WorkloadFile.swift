import Support

/// The images that a Kubernetes manifest, a compose file or a Dockerfile uses.
package struct WorkloadFile: Sendable, Equatable {
    package enum Kind: Sendable { case yaml, dockerfile }

    package struct Image: Sendable, Hashable {
        package let name: String
        package let line: Int
        /// Whether the image was recognized by the name of its key, in a document whose schema is unknown.
        package var isInferred = false
    }

    /// Something that prevents the file, or one of its images, from being read.
    struct Problem: Error, Hashable {
        let line: Int
        let reason: String
    }

    package let images: [Image]
    /// The places that may name an image and were skipped, each with the file's name and the line.
    package let warnings: [String]

    /// - Parameter variables: the values for `${NAME}` in a compose file.
    /// - Throws: `CommandFailure.badData` that names each problem with its line.
    package init(_ text: String, kind: Kind, named name: String, variables: [String: String] = [:])
        throws(CommandFailure)
    {
        func describe(_ problem: Problem) -> String { "\(name):\(problem.line): \(problem.reason)" }
        let yaml = kind == .yaml ? YAMLImages(text, variables: variables) : nil
        var problems = yaml?.problems ?? []
        images = yaml?.images ?? DockerfileImages.read(text, problems: &problems)
        warnings = Set(yaml?.warnings ?? []).sorted { ($0.line, $0.reason) < ($1.line, $1.reason) }.map(
            describe)
        guard problems.isEmpty else {
            throw CommandFailure(.badData, problems.prefix(20).map(describe).joined(separator: "\n"))
        }
    }

    /// Recognizes a file by its name.
    package static func kind(named path: String) -> Kind? {
        let name = path.split(separator: "/").last?.lowercased() ?? ""
        if [".yaml", ".yml"].contains(where: name.hasSuffix) { return .yaml }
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
        .first { $0.first.map { !$0.hasPrefix("#") } ?? false }
        guard let word = first?.first else { return nil }
        if word.hasPrefix("---") || word.hasPrefix("{") || word == "%YAML" || word.hasSuffix(":") {
            return .yaml
        }
        return first?.count ?? 0 > 1 && ["from", "arg"].contains(word.lowercased()) ? .dockerfile : nil
    }
}
