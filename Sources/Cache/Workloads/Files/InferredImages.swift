import OCI

/// Searches a document for images outside the fields that Kubernetes and compose define. Custom resources, arguments
/// and chart values have no common schema, so `ImageText` judges every value.
struct InferredImages {
    /// Under these keys, `image` is that of a container, so a missing tag means `latest`.
    private static let containerKeys: Set = ["container", "script", "containerDisk", "steps", "sidecars"]
    /// These contain examples or earlier states.
    private static let ignoredKeys: Set = [
        "description", "_example", "managedFields", "kubectl.kubernetes.io/last-applied-configuration",
    ]

    private(set) var images: [WorkloadFile.Image] = []
    private(set) var warnings: [WorkloadFile.Problem] = []
    /// The lines and texts of the values that the caller has dealt with.
    private let handled: Set<WorkloadFile.Image>
    private let variables: Variables?

    /// - Parameter variables: those of a compose file.
    init(
        in root: YAMLNode, key: String = "", handled: Set<WorkloadFile.Image> = [],
        variables: Variables? = nil
    ) {
        self.handled = handled
        self.variables = variables
        visit(root, key: key, isUsed: true)
    }

    /// Returns nil for values that are empty or handled.
    private func text(of node: YAMLNode?) -> String? {
        guard let node, let text = node.scalar, !["", "null", "~"].contains(text),
            !handled.contains(WorkloadFile.Image(name: text, line: node.line))
        else { return nil }
        return variables.flatMap { try? $0.expand(text) } ?? text
    }

    /// - Parameter isUsed: false if every image is only a warning.
    private mutating func visit(_ node: YAMLNode, key: String, isUsed: Bool) {
        if let text = text(of: node) {
            let found = ImageText(text, key: key, line: node.isBlock ? node.line + 1 : node.line)
            warnings += found.warnings
            for image in found.images { add(image, isUsed: isUsed) }
        }
        var option: String?
        for item in node.sequence ?? [] {
            visit(item, key: option ?? key, isUsed: isUsed)
            option = item.scalar.flatMap { $0.hasPrefix("-") && !$0.contains("=") ? $0 : nil }
        }
        if node.mapping != nil { visit(mapping: node, key: key, isUsed: isUsed) }
    }

    private mutating func visit(mapping node: YAMLNode, key: String, isUsed: Bool) {
        let kind = node["kind"]?.scalar
        // A password can look like an image, and must reach neither a registry nor a warning.
        guard kind != "CustomResourceDefinition", kind != "Secret" else { return }
        // The image of a disabled component, or the output of a build, may not exist.
        let isUsed = isUsed && node["enabled"]?.scalar != "false" && key != "output"
        let listsImages = ["image", "images"].contains(where: key.lowercased().hasSuffix)
        if let name = joinedName(in: node) {
            add(WorkloadFile.Image(name: name, line: node.line, isInferred: true), isUsed: isUsed)
        }
        let parts = joinedName(in: node) == nil ? [] : ["registry", "repository", "tag", "digest"]
        if parts.isEmpty, listsImages, node[merged: "image"] == nil,
            ["repository", "tag", "digest"].contains(where: { text(of: node[merged: $0]) != nil })
        {
            let repository = text(of: node[merged: "repository"]) ?? ""
            return warnings.append(ImageText.incomplete(repository, key: key, line: node.line))
        }
        for (name, child) in node.mergedEntries
        where !Self.ignoredKeys.contains(name) && !parts.contains(name) && (kind == nil || name != "status") {
            if name == "image", key == "volumes", child.mapping != nil { continue }
            if name == "image", Self.containerKeys.contains(key), let text = text(of: child),
                (try? ImageReference(parsing: text)) != nil
            {
                add(WorkloadFile.Image(name: text, line: child.line, isInferred: true), isUsed: isUsed)
            } else if name == "value", let label = (node["name"] ?? node["path"])?.scalar {
                // An environment variable, a parameter or a JSON patch.
                visit(child, key: label, isUsed: isUsed)
            } else {
                let inherits = listsImages && parts.isEmpty && !name.lowercased().contains("pull")
                visit(child, key: inherits && child.scalar != nil ? key : name, isUsed: isUsed)
            }
        }
    }

    private mutating func add(_ image: WorkloadFile.Image, isUsed: Bool) {
        if isUsed { return images.append(image) }
        let reason =
            "skipped \(image.name), which seems to be unused; if it is used, add it as another source"
        warnings.append(WorkloadFile.Problem(line: image.line, reason: reason, image: image.name))
    }

    /// Joins the parts of `{registry, repository, tag, digest}`.
    private func joinedName(in node: YAMLNode) -> String? {
        func part(_ key: String) -> String? { text(of: node[merged: key]) }
        // Charts that also have `name` or `image` disagree about how to join them.
        guard var name = part("repository"), part("name") ?? part("image") == nil else { return nil }
        if let registry = part("registry") { name = "\(registry)/\(name)" }
        if let tag = part("tag") { name += ":\(tag)" }
        if let digest = part("digest") { name += "@\(digest)" }
        let isComplete = name.split(separator: "/").last?.contains(":") == true
        return isComplete && (try? ImageReference(parsing: name)) != nil ? name : nil
    }
}
