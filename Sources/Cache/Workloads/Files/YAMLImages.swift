/// Finds the images in YAML or JSON documents: those of a compose project, and those of every pod specification in
/// Kubernetes objects, including custom resources. `InferredImages` searches the rest.
struct YAMLImages {
    private static let containerLists: Set = ["containers", "initContainers", "ephemeralContainers"]

    private(set) var findings = WorkloadFile.Findings()
    private var handled: Set<WorkloadFile.Image> = []

    /// For the parameters, see `ComposeProject`.
    init(_ text: String, at path: String, environment: [String: String]) {
        var parser = YAMLParser()
        var roots: [YAMLNode] = []
        var problems: [WorkloadFile.Problem] = []
        for document in YAMLDocument.all(in: text) {
            do { roots += try parser.roots(of: document) } catch {
                problems.append(WorkloadFile.Problem(error, in: text))
            }
        }
        let compose = roots.filter(ComposeProject.recognizes)
        if !compose.isEmpty, problems.isEmpty {
            findings = ComposeProject(compose, at: path, environment: environment).findings
            findings.images.sort { ($0.file ?? "", $0.line) < ($1.file ?? "", $1.line) }
            findings.isRecognized = true
        }
        findings.problems += problems
        for root in roots where !ComposeProject.recognizes(root) { add(root: root) }
    }

    private mutating func report(_ node: YAMLNode, _ reason: String) {
        findings.problems.append(WorkloadFile.Problem(line: node.line, reason: reason))
    }

    private mutating func add(root: YAMLNode) {
        let kind = root["kind"]?.scalar
        if kind == "List", let items = root["items"]?.sequence {
            for item in items { add(root: item) }
            return
        }
        if kind != nil { findings.isRecognized = true }
        if addControllerReferences(root) { return }
        if kind == nil || kind == "Kustomization",
            let override = root["images"]?.sequence?.first(where: {
                $0["newTag"] ?? $0["newName"] ?? $0["digest"] != nil
            })
        {
            report(
                override, "kustomize replaces images; render it first: kubectl kustomize DIR | edgenode ... -"
            )
        }
        // Operators such as that of Prometheus name the image of their pods here.
        if kind != nil, let image = root["spec"]?["image"], let name = image.scalar,
            name.contains("/"), name.contains(":"), !name.contains("://")
        {
            add(image)
        }
        visit(root)
        let inferred = InferredImages(in: root, handled: handled)
        findings.images += inferred.images
        findings.warnings += inferred.warnings
    }

    /// Records the charts and the directories that an object tells a controller to install.
    /// - Returns: whether the object is a release, whose images only its chart determines.
    private mutating func addControllerReferences(_ root: YAMLNode) -> Bool {
        if let source = ChartRelease.Source(root) { findings.chartSources.append(source) }
        let releases = ChartRelease.all(in: root)
        var sources = ChartRelease.argoSources(of: root).filter { releases.isEmpty || $0["path"] != nil }
        if root["apiVersion"]?.scalar?.hasPrefix("kustomize.toolkit.fluxcd.io/") == true,
            let spec = root["spec"]
        {
            sources.append(spec)
        }
        for source in sources {
            let path = source["path"]?.scalar ?? source["chart"]?.scalar ?? "."
            if let field = ["helm", "kustomize", "plugin", "chart"].first(where: { source[$0] != nil }) {
                findings.warn(
                    source.line,
                    "skipped what Argo CD renders from \(path) with \(field); "
                        + "add its output as another source: argocd app manifests NAME | edgenode ... -")
            } else {
                findings.gitPaths.append(WorkloadFile.Reference(path: path, line: source.line))
            }
        }
        guard !releases.isEmpty else { return false }
        var values = self
        values.findings = WorkloadFile.Findings()
        values.visit(root)
        let images = values.findings.images + InferredImages(in: root, handled: values.handled).images
        findings.releases += releases.map { WorkloadFile.Release(chart: $0, images: images) }
        return true
    }

    private mutating func visit(_ node: YAMLNode, isPolicy: Bool = false) {
        let isPolicy = isPolicy || node["apiVersion"]?.scalar?.contains("kyverno.io/") == true
        for item in node.sequence ?? [] { visit(item, isPolicy: isPolicy) }
        for (name, child) in node.mapping ?? [] {
            for item in Self.containerLists.contains(name) || name == "volumes" ? child.sequence ?? [] : [] {
                guard let image = item[merged: "image"],
                    let found = name == "volumes" ? image["reference"] : image
                else { continue }
                // Outside a policy, a pattern in the tag is a tag selector.
                let text = found.scalar ?? ""
                let isPattern =
                    isPolicy
                    ? text.contains { "*?!|{$".contains($0) } : text.prefix { $0 != ":" }.contains("*")
                if isPattern {
                    handled.insert(WorkloadFile.Image(name: text, line: found.line))
                    findings.warn(
                        found.line, "skipped a pattern of images", kind: isPolicy ? .remark : .skipped)
                } else {
                    add(found)
                }
            }
            visit(child, isPolicy: isPolicy)
        }
    }

    private mutating func add(_ node: YAMLNode) {
        guard let text = node.scalar, !text.contains("{{") else {
            return report(node, "the image is a template; render it first, as with helm template")
        }
        handled.insert(WorkloadFile.Image(name: text, line: node.line))
        // Istio replaces `auto` when it admits the pod.
        guard !["", "null", "~", "auto"].contains(text) else { return }
        findings.images.append(WorkloadFile.Image(name: text, line: node.line))
    }
}

extension WorkloadFile.Problem {
    init(_ failure: YAMLParser.Failure, in text: String) {
        switch failure {
        case .syntax(let problem, let line):
            let advice =
                text.contains("{{") ? "; render a chart first: helm template CHART | edgenode ... -" : ""
            self.init(line: line, reason: "invalid YAML: \(problem)\(advice)")
        case .tooLarge(let line):
            self.init(
                line: line,
                reason: "too large or too deeply nested with its aliases expanded; list its images instead")
        }
    }
}
