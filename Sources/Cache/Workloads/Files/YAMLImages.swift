/// Finds the images in YAML or JSON documents: those of a compose file's services, and those of every pod
/// specification in Kubernetes objects, including custom resources. `ImageLikeKeys` searches the rest.
struct YAMLImages {
    private static let composeAdvice = "render the file first: docker compose config | edgenode ... -"
    private static let containerLists: Set = ["containers", "initContainers", "ephemeralContainers"]

    private var images: [WorkloadFile.Image] = []
    private var problems: [WorkloadFile.Problem] = []
    private var warnings: [WorkloadFile.Problem] = []
    private var handled: Set<WorkloadFile.Image> = []

    static func read(
        _ text: String, variables: [String: String], problems: inout [WorkloadFile.Problem],
        warnings: inout [WorkloadFile.Problem]
    )
        -> [WorkloadFile.Image]
    {
        var (reader, parser) = (YAMLImages(), YAMLParser())
        for document in YAMLDocument.all(in: text) {
            do {
                for root in try parser.roots(of: document) { reader.add(root: root, variables) }
            } catch {
                reader.problems.append(problem(error, in: text))
            }
        }
        (problems, warnings) = (reader.problems, reader.warnings)
        return reader.images
    }

    private static func problem(_ failure: YAMLParser.Failure, in text: String) -> WorkloadFile.Problem {
        switch failure {
        case .syntax(let problem, let line):
            let advice =
                text.contains("{{") ? "; render a chart first: helm template CHART | edgenode ... -" : ""
            return WorkloadFile.Problem(line: line, reason: "invalid YAML: \(problem)\(advice)")
        case .tooLarge(let line):
            return WorkloadFile.Problem(
                line: line,
                reason: "too large or too deeply nested with its aliases expanded; list its images instead")
        }
    }

    private mutating func report(_ node: YAMLNode, _ reason: String) {
        problems.append(WorkloadFile.Problem(line: node.line, reason: reason))
    }

    private mutating func warn(_ node: YAMLNode, _ reason: String) {
        handled.insert(WorkloadFile.Image(name: node.scalar ?? "", line: node.line))
        warnings.append(WorkloadFile.Problem(line: node.line, reason: reason))
    }

    private func value(_ key: String, of node: YAMLNode) -> YAMLNode? {
        node.mergedEntries.first { $0.key == key }?.value
    }

    private mutating func add(root: YAMLNode, _ variables: [String: String]) {
        let kind = root["kind"]?.scalar
        if kind == nil || kind == "Kustomization",
            let override = root["images"]?.sequence?.first(where: {
                $0["newTag"] ?? $0["newName"] ?? $0["digest"] != nil
            })
        {
            report(
                override, "kustomize replaces images; render it first: kubectl kustomize DIR | edgenode ... -"
            )
        }
        if kind == nil, let include = root["include"], include.sequence != nil {
            let reason = "include is not followed; \(Self.composeAdvice)"
            // Without services, this may not be a compose file.
            if root["services"] == nil { warn(include, reason) } else { report(include, reason) }
        }
        if kind == nil, let services = root["services"], services.mapping != nil {
            for (_, service) in services.mergedEntries { add(service: service, variables) }
            return search(root, takesImages: false)
        }
        // Operators such as that of Prometheus name the image of their pods here.
        if kind != nil, let image = root["spec"]?["image"], let name = image.scalar,
            name.contains("/"), name.contains(":"), !name.contains("://")
        {
            add(image) { $0 }
        }
        visit(root)
        search(root, takesImages: true)
    }

    private mutating func search(_ root: YAMLNode, takesImages: Bool) {
        let found = ImageLikeKeys(in: root, handled: handled, takesImages: takesImages)
        images += found.images
        warnings += found.warnings
    }

    private mutating func add(service: YAMLNode, _ variables: [String: String]) {
        for volume in value("volumes", of: service)?.sequence ?? []
        where value("type", of: volume)?.scalar == "image" {
            guard let source = value("source", of: volume) else { continue }
            add(source) { name throws(Variables.Unset) in try Variables.expand(name[...], variables) }
        }
        guard let image = value("image", of: service) else {
            guard let file = value("extends", of: service)?["file"] else { return }
            return report(file, "extends is not followed; \(Self.composeAdvice)")
        }
        // Compose builds such an image under this name, which no registry has.
        if value("build", of: service) != nil, image.scalar?.contains("/") == false {
            return warn(image, "skipped the image of a service that compose builds")
        }
        add(image) { name throws(Variables.Unset) in try Variables.expand(name[...], variables) }
    }

    private mutating func visit(_ node: YAMLNode, isPolicy: Bool = false) {
        let isPolicy = isPolicy || node["apiVersion"]?.scalar?.contains("kyverno.io/") == true
        for item in node.sequence ?? [] { visit(item, isPolicy: isPolicy) }
        for (name, child) in node.mapping ?? [] {
            for item in Self.containerLists.contains(name) || name == "volumes" ? child.sequence ?? [] : [] {
                guard let image = value("image", of: item),
                    let found = name == "volumes" ? image["reference"] : image
                else { continue }
                // Outside a policy, a pattern in the tag is a tag selector.
                let text = found.scalar ?? ""
                let isPattern =
                    isPolicy
                    ? text.contains { "*?!|{$".contains($0) } : text.prefix { $0 != ":" }.contains("*")
                if isPattern { warn(found, "skipped a pattern of images") } else { add(found) { $0 } }
            }
            visit(child, isPolicy: isPolicy)
        }
    }

    private mutating func add(_ node: YAMLNode, expand: (String) throws(Variables.Unset) -> String) {
        let line = node.line
        guard let text = node.scalar, !text.contains("{{") else {
            return report(node, "the image is a template; render it first, as with helm template")
        }
        handled.insert(WorkloadFile.Image(name: text, line: line))
        // Istio replaces `auto` when it admits the pod.
        guard !["", "null", "~", "auto"].contains(text) else { return }
        do { images.append(WorkloadFile.Image(name: try expand(text), line: line)) } catch {
            problems.append(
                WorkloadFile.Problem(
                    line: line, reason: "\(text) needs \(error.name); set it in the environment or in .env"))
        }
    }
}
