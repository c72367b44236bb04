import OCI

/// Finds the images in YAML or JSON documents: those of a compose file's services, and those of every pod
/// specification in Kubernetes objects, including custom resources. `InferredImages` searches the rest.
struct YAMLImages {
    private static let composeAdvice = "render the file first: docker compose config | edgenode ... -"
    private static let containerLists: Set = ["containers", "initContainers", "ephemeralContainers"]

    private(set) var findings = WorkloadFile.Findings()
    private var handled: Set<WorkloadFile.Image> = []

    init(_ text: String, variables: [String: String]) {
        var parser = YAMLParser()
        for document in YAMLDocument.all(in: text) {
            do { for root in try parser.roots(of: document) { add(root: root, variables) } } catch {
                findings.problems.append(Self.problem(error, in: text))
            }
        }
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
        findings.problems.append(WorkloadFile.Problem(line: node.line, reason: reason))
    }

    private mutating func warn(_ node: YAMLNode, _ reason: String) {
        handled.insert(WorkloadFile.Image(name: node.scalar ?? "", line: node.line))
        findings.warn(node.line, reason)
    }

    private mutating func add(root: YAMLNode, _ variables: [String: String]) {
        let kind = root["kind"]?.scalar
        if kind == "List", let items = root["items"]?.sequence {
            for item in items { add(root: item, variables) }
            return
        }
        if kind != nil || root["services"]?.mapping != nil { findings.isRecognized = true }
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
        if kind == nil, let include = root["include"], include.sequence != nil {
            let reason = "include is not followed; \(Self.composeAdvice)"
            // Without services, this may not be a compose file.
            if root["services"] == nil { warn(include, reason) } else { report(include, reason) }
        }
        if kind == nil, let services = root["services"], services.mapping != nil {
            let all = Dictionary(services.mergedEntries) { first, _ in first }
            for (name, service) in services.mergedEntries {
                add(service: service, named: name, among: all, variables)
            }
            // Extensions take effect through aliases, and a build is not repeated where its image is pulled.
            let entries =
                services.mergedEntries.flatMap(\.value.mergedEntries)
                + root.mergedEntries.filter { $0.key != "services" }
            for (key, value) in entries where !key.hasPrefix("x-") && !["build", "depends_on"].contains(key) {
                add(InferredImages(in: value, key: key, handled: handled, variables: variables))
            }
            return
        }
        // Operators such as that of Prometheus name the image of their pods here.
        if kind != nil, let image = root["spec"]?["image"], let name = image.scalar,
            name.contains("/"), name.contains(":"), !name.contains("://")
        {
            add(image)
        }
        visit(root)
        add(InferredImages(in: root, handled: handled))
    }

    private mutating func add(_ inferred: InferredImages) {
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

    private mutating func add(
        service: YAMLNode, named name: String, among all: [String: YAMLNode], _ variables: [String: String]
    ) {
        for volume in service[merged: "volumes"]?.sequence ?? []
        where volume[merged: "type"]?.scalar == "image" {
            guard let source = volume[merged: "source"] else { continue }
            add(source, expanding: variables)
        }
        let platform = Self.value(of: "platform", in: service, among: all).flatMap {
            readPlatform($0, variables)
        }
        guard let image = service[merged: "image"] else {
            if let platform, let inherited = Self.value(of: "image", in: service, among: all),
                Self.value(of: "build", in: service, among: all) == nil
            {
                return add(inherited, expanding: variables, platform: platform)
            }
            if let file = service[merged: "extends"]?["file"] {
                report(file, "extends is not followed; \(Self.composeAdvice)")
            } else if let build = service[merged: "build"] {
                findings.warn(
                    build.line, "skipped the service \(name), which compose builds; give it an image")
            }
            return
        }
        // Compose builds such an image under this name, which no registry has.
        if service[merged: "build"] != nil, let text = image.scalar {
            let expanded = (try? Variables.expand(text[...], variables)) ?? text
            guard expanded.contains("/") else {
                return warn(image, "skipped \(expanded), which compose builds")
            }
        }
        add(image, expanding: variables, platform: platform)
    }

    /// Returns a value of a service, or of the service in the same file that it extends.
    private static func value(of key: String, in service: YAMLNode, among all: [String: YAMLNode])
        -> YAMLNode?
    {
        var service = service
        // Services can extend each other in a cycle.
        for _ in 0..<8 {
            if let value = service[merged: key] { return value }
            guard let extends = service[merged: "extends"], extends["file"] == nil,
                let name = extends.scalar ?? extends["service"]?.scalar, let base = all[name]
            else { break }
            service = base
        }
        return nil
    }

    /// Returns nil if the value leaves the choice to the machine that runs the service.
    private mutating func readPlatform(_ node: YAMLNode, _ variables: [String: String]) -> Platform? {
        let text: String
        do throws(Variables.Unset) { text = try Variables.expand((node.scalar ?? "")[...], variables) } catch
        {
            warn(node, "skipped a platform that needs \(error.name); set it in the environment or in .env")
            return nil
        }
        if let platform = Platform(parsing: text) { return platform }
        if !["", "null", "~", "linux"].contains(text) {
            warn(
                node,
                "skipped the platform \(String(text.prefix(80)).debugDescription); write one such as linux/arm64"
            )
        }
        return nil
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
                if isPattern { warn(found, "skipped a pattern of images") } else { add(found) }
            }
            visit(child, isPolicy: isPolicy)
        }
    }

    private mutating func add(
        _ node: YAMLNode, expanding variables: [String: String]? = nil, platform: Platform? = nil
    ) {
        guard let text = node.scalar, !text.contains("{{") else {
            return report(node, "the image is a template; render it first, as with helm template")
        }
        handled.insert(WorkloadFile.Image(name: text, line: node.line))
        // Istio replaces `auto` when it admits the pod.
        guard !["", "null", "~", "auto"].contains(text) else { return }
        do throws(Variables.Unset) {
            let name = if let variables { try Variables.expand(text[...], variables) } else { text }
            findings.images.append(WorkloadFile.Image(name: name, line: node.line, platform: platform))
        } catch { report(node, "\(text) needs \(error.name); set it in the environment or in .env") }
    }
}
