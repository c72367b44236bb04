import OCI

/// A service of a compose project, with the values of all files that contribute to it.
struct ComposeService {
    /// A value, with the file and the variables that give it its meaning.
    struct Field {
        let node: YAMLNode
        let file: String
        let variables: Variables
        /// The directory in which relative paths begin.
        let directory: String

        /// Returns a value of the same file.
        func with(_ node: YAMLNode) -> Field {
            Field(node: node, file: file, variables: variables, directory: directory)
        }

        subscript(key: String) -> Field? { node[merged: key].flatMap { $0.isNull ? nil : with($0) } }

        /// The items of a list, or else the value itself.
        var items: [Field] { node.sequence?.map(with) ?? [self] }

        func problem(_ reason: String, kind: SourceWarning.Kind = .skipped) -> WorkloadFile.Problem {
            WorkloadFile.Problem(line: node.line, reason: reason, kind: kind, file: file)
        }

        /// Returns the text with its variables expanded.
        func text() throws(WorkloadFile.Problem) -> String {
            guard let text = node.scalar, !text.contains("{{") else {
                throw problem(
                    "expected a name; if this is a template, render it first, as with helm template")
            }
            do { return try variables.expand(text) } catch { throw problem("\(text) \(error.reason)") }
        }
    }

    /// A later file replaces these values even if they are lists or mappings.
    private static let replacedKeys: Set = ["command", "entrypoint", "extends"]
    /// Other images in these are not pulled for the service. A build is not repeated where its image is pulled.
    private static let unsearchedKeys: Set = ["image", "platform", "build", "depends_on"]

    /// The values of each key, the latest last. Lists and mappings accumulate.
    var fields: [String: [Field]] = [:]
    /// The keys whose earlier values `!reset` or `!override` discards.
    private var clearedKeys: Set<String> = []
    /// Whether such a tag discards the whole earlier service.
    private let discardsBase: Bool

    init(_ definition: Field) {
        discardsBase = definition.node.discardsEarlierValue
        for (key, value) in definition.node.mergedEntries where !definition.node.isReset {
            if value.discardsEarlierValue { clearedKeys.insert(key) }
            if !value.isNull, !value.isReset { fields[key] = [definition.with(value)] }
        }
    }

    /// Returns the service that results if this one extends or overrides `base`.
    func applied(to base: ComposeService) -> ComposeService {
        guard !discardsBase else { return self }
        var merged = self
        merged.fields.merge(base.fields.filter { !clearedKeys.contains($0.key) }) { own, earlier in
            own.last?.node.scalar == nil ? earlier + own : own
        }
        for key in Self.replacedKeys where fields[key] != nil { merged.fields[key] = fields[key] }
        return merged
    }

    /// Adds the service's image, those of its volumes, and those that its other values seem to name.
    func addImages(named name: String, to findings: inout WorkloadFile.Findings) {
        var mounts: [String: Field] = [:]
        let volumes = fields["volumes", default: []].flatMap(\.items)
        for (index, volume) in volumes.enumerated() {
            // A later volume replaces an earlier one with the same target.
            let target = (try? volume["target"]?.text()) ?? (try? volume.text()).flatMap(Self.target)
            mounts[target ?? "\(index)"] = volume
        }
        for volume in mounts.values.sorted(by: { ($0.file, $0.node.line) < ($1.file, $1.node.line) }) {
            do throws(WorkloadFile.Problem) {
                guard try volume["type"]?.text() == "image", let source = volume["source"] else { continue }
                findings.images.append(
                    WorkloadFile.Image(name: try source.text(), line: source.node.line, file: source.file))
            } catch { findings.problems.append(error) }
        }
        do { try addOwnImage(named: name, to: &findings) } catch { findings.problems.append(error) }
        for (key, values) in fields.sorted(by: { $0.key < $1.key }) where !Self.unsearchedKeys.contains(key) {
            let searched = key == "volumes" ? volumes.filter { $0.node.mapping == nil } : values
            for field in searched { findings.addInferredImages(in: field, key: key) }
        }
    }

    private func addOwnImage(named name: String, to findings: inout WorkloadFile.Findings)
        throws(WorkloadFile.Problem)
    {
        let image = fields["image"]?.last
        if let build = fields["build"]?.last {
            let written = image?.node.scalar ?? ""
            let text = (try? image?.variables.substitute(written).text) ?? written
            // Without a slash, this is the name of the build's result, which no registry has.
            guard text.contains("/") else {
                let subject = text.isEmpty ? "the service \(name)" : text
                return findings.warnings.append(
                    (image ?? build).problem("skipped \(subject), which compose builds", kind: .local))
            }
        }
        // The file may be meant to be merged into another.
        guard let image else { return }
        let text = try image.text()
        guard !text.isEmpty else { throw image.problem("the image of the service \(name) is empty") }
        var found = WorkloadFile.Image(name: text, line: image.node.line, file: image.file)
        do { found.platform = try platform() } catch { findings.warnings.append(error) }
        findings.images.append(found)
    }

    /// Returns nil if the service leaves the choice to the machine that runs it.
    private func platform() throws(WorkloadFile.Problem) -> Platform? {
        guard let field = fields["platform"]?.last else { return nil }
        let text: String
        do { text = try field.text() } catch { throw field.problem("skipped the platform: \(error.reason)") }
        if let platform = Platform(parsing: text) { return platform }
        guard text.isEmpty || text == "linux" else {
            throw field.problem(
                "skipped the platform \(String(text.prefix(80)).debugDescription); write one such as linux/arm64"
            )
        }
        return nil
    }

    /// Returns the target of a volume in the syntax `[SOURCE:]TARGET[:MODE]`.
    private static func target(of volume: String) -> String? {
        volume.split(separator: ":").prefix(2).last.map(String.init)
    }
}

extension WorkloadFile.Findings {
    /// Extensions are not searched, because they take effect only through aliases.
    mutating func addInferredImages(in field: ComposeService.Field, key: String) {
        guard !key.hasPrefix("x-") else { return }
        let inferred = InferredImages(in: field.node, key: key, variables: field.variables)
        for var image in inferred.images {
            image.file = field.file
            images.append(image)
        }
        for var warning in inferred.warnings {
            warning.file = field.file
            warnings.append(warning)
        }
    }
}

extension YAMLNode {
    fileprivate var isNull: Bool { isPlain && ["", "~", "null", "Null", "NULL"].contains(scalar) }
    var isReset: Bool { tag == "!reset" }
    var discardsEarlierValue: Bool { isReset || tag == "!override" }
}
