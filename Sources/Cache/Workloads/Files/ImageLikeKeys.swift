import OCI

/// Searches a document for images outside the fields that Kubernetes and compose define. Custom resources and chart
/// values have no common schema, so only unambiguous forms yield an image, and all others yield a warning.
struct ImageLikeKeys {
    private static let settingWords = ["pull", "policy", "secret", "credential"]
    /// Under these keys, `image` is that of a container, so a missing tag means `latest`.
    private static let containerKeys: Set = ["container", "script", "containerDisk", "steps", "sidecars"]

    private(set) var images: [WorkloadFile.Image] = []
    private(set) var warnings: [WorkloadFile.Problem] = []
    /// The lines and texts of the values that the caller has dealt with.
    private let handled: Set<WorkloadFile.Image>

    /// - Parameter takesImages: false if all findings are warnings.
    init(in root: YAMLNode, handled: Set<WorkloadFile.Image>, takesImages: Bool) {
        self.handled = handled
        visit(root, under: "", takesImages: takesImages)
    }

    private static func isImageLike(_ key: some StringProtocol) -> Bool {
        let key = key.lowercased()
        return key.contains("image") && !settingWords.contains { key.contains($0) }
    }

    /// Returns nil for values that cannot name an image, and for those that are handled.
    private func text(of node: YAMLNode?) -> String? {
        guard let node, let text = node.scalar, !["", "null", "~", "true", "false"].contains(text),
            !handled.contains(WorkloadFile.Image(name: text, line: node.line))
        else { return nil }
        return text
    }

    private mutating func visit(_ node: YAMLNode, under parent: String, takesImages: Bool) {
        if let text = text(of: node) { return search(text, line: node.line) }
        for item in node.sequence ?? [] { visit(item, under: parent, takesImages: takesImages) }
        let kind = node["kind"]?.scalar
        guard kind != "CustomResourceDefinition" else { return }
        // The image of a disabled component, or the output of a build, may not exist.
        let takesImages = takesImages && node["enabled"]?.scalar != "false" && parent != "output"
        if let name = node["name"]?.scalar, Self.isImageLike(name), let value = node["value"],
            text(of: value) != nil
        {
            warn(name, line: value.line)
        }
        for (key, child) in node.mergedEntries where kind == nil || key != "status" {
            guard Self.isImageLike(key) else {
                visit(child, under: key, takesImages: takesImages)
                continue
            }
            if takesImages, ["image", "imageName"].contains(key), let name = name(in: child),
                let image = try? ImageReference(parsing: name),
                image.digest != nil || name.split(separator: "/").last?.contains(":") == true
                    || Self.containerKeys.contains(parent)
            {
                images.append(WorkloadFile.Image(name: name, line: child.line, isInferred: true))
                continue
            }
            let values = child.sequence ?? (child.mapping == nil ? [child] : child.mergedEntries.map(\.value))
            // An image volume's options, or a compose service whose name contains the word.
            let isKnown =
                ["reference", "subpath"].contains { child[$0] != nil } && parent == "volumes"
                || child[merged: "image"] != nil
            if !isKnown, values.contains(where: hasText) { warn(key, line: child.line) }
            if child.scalar == nil { visit(child, under: key, takesImages: takesImages) }
        }
    }

    private func hasText(_ node: YAMLNode) -> Bool {
        text(of: node) != nil || node.mapping?.contains { hasText($0.value) } == true
    }

    /// Returns a scalar, or joins the parts of `{registry, repository, tag, digest}`.
    private func name(in node: YAMLNode) -> String? {
        guard node.mapping != nil else { return text(of: node) }
        func part(_ key: String) -> String? { text(of: node[merged: key]) }
        // Charts that also have `name` disagree about how to join it.
        guard var name = part("repository"), part("name") == nil else { return nil }
        if let registry = part("registry") { name = "\(registry)/\(name)" }
        if let tag = part("tag") { name += ":\(tag)" }
        if let digest = part("digest") { name += "@\(digest)" }
        return name
    }

    /// Finds arguments such as `--sidecar-image=NAME`, and the keys of a file that is embedded as a block of text.
    private mutating func search(_ text: String, line: Int) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        for (index, row) in lines.enumerated() {
            let row = row.drop { " -\"".contains($0) }
            let key = row.prefix { $0.isLetter || $0.isNumber || "_-.".contains($0) }
            let separator = row[key.endIndex...].first { $0 != "\"" }
            guard separator == "=" || (lines.count > 1 ? separator == ":" : text.hasPrefix("--")),
                Self.isImageLike(key)
            else { continue }
            warn(String(key), line: lines.count > 1 ? line + 1 + index : line)
        }
    }

    /// The value is left out, because it may be a secret.
    private mutating func warn(_ key: String, line: Int) {
        warnings.append(
            WorkloadFile.Problem(
                line: line,
                reason: "skipped \(String(key.prefix(80)).debugDescription); if it names an image, "
                    + "add the image with its tag as another source"))
    }
}
