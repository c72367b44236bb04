import Support

/// Finds the images of a podman quadlet or of its drop-in file (podman-systemd.unit(5)).
struct QuadletImages {
    private struct Entry {
        let section: String
        let key: String
        let value: String
        let line: Int
    }

    static let types = ["container", "image", "volume", "kube", "build", "pod", "network", "artifact"]

    private(set) var findings = WorkloadFile.Findings()
    private var variables = Variables([:])

    init(_ text: String) {
        let sections = text.split(whereSeparator: \.isNewline).map { TextDecoding.trimmed($0).lowercased() }
        findings.isRecognized = Self.types.contains { sections.contains("[\($0)]") }
        let all = Self.entries(in: text)
        // systemd expands the service's own variables in the command that the quadlet becomes.
        for entry in all where entry.section == "service" && entry.key == "Environment" {
            for assignment in entry.value.filter({ !"\"'".contains($0) }).split(separator: " ") {
                guard let equals = assignment.firstIndex(of: "=") else { continue }
                variables.values[String(assignment[..<equals])] = Variables.Value(
                    text: String(assignment[equals...].dropFirst()))
            }
        }
        let entries = all.filter { Self.types.contains($0.section) }
        let imageLine = entries.last { $0.key == "Image" }?.line
        for entry in entries {
            switch entry.key {
            case "Image": if entry.line == imageLine { add(entry.value, line: entry.line) }
            case "Artifact": add(entry.value, line: entry.line)
            case "Yaml":
                findings.references.append(WorkloadFile.Reference(path: entry.value, line: entry.line))
            case "Mount": add(mount: entry)
            case "Volume":
                let source = String(entry.value.prefix { $0 != ":" })
                if source.hasSuffix(".volume") { refer(to: source, line: entry.line, isOptional: true) }
            case "ImageTag" where entry.section == "build":
                findings.warn(entry.line, "skipped \(entry.value), which podman builds", kind: .local)
            case "Exec", "PodmanArgs", "Environment":
                let found = ImageText(entry.value, key: entry.key, line: entry.line)
                findings.images += found.images
                findings.warnings += found.warnings
            default: break
            }
        }
    }

    private mutating func refer(to path: String, line: Int, isOptional: Bool = false) {
        findings.references.append(WorkloadFile.Reference(path: path, line: line, isOptional: isOptional))
    }

    private mutating func add(mount: Entry) {
        let options = mount.value.split(separator: ",").map { $0.split(separator: "=", maxSplits: 1) }
        guard options.contains(["type", "image"]) || options.contains(["type", "artifact"]) else { return }
        for option in options where option.count == 2 && ["source", "src"].contains(option[0]) {
            add(String(option[1]), line: mount.line)
        }
    }

    private mutating func add(_ value: String, line: Int) {
        guard !value.isEmpty else { return }
        guard !value.contains("%"), var name = try? variables.expand(value) else {
            let reason = "\(value) depends on a specifier or a variable of systemd; list the image instead"
            return findings.problems.append(WorkloadFile.Problem(line: line, reason: reason))
        }
        if name.hasPrefix("docker://") { name.removeFirst("docker://".count) }
        let localPrefixes = [
            "localhost/", "docker-archive:", "oci-archive:", "oci:", "dir:", "containers-storage:",
        ]
        if !name.contains("/"), [".image", ".build", ".artifact"].contains(where: name.hasSuffix) {
            refer(to: name, line: line)
        } else if localPrefixes.contains(where: name.hasPrefix) {
            findings.warn(line, "skipped \(name), which podman does not pull from a registry", kind: .local)
        } else {
            findings.images.append(WorkloadFile.Image(name: name, line: line))
        }
    }

    /// Joins continued lines, and drops comments and the quotes around a value.
    private static func entries(in text: String) -> [Entry] {
        var entries: [Entry] = []
        var section = ""
        var pending = ""
        var firstLine = 0
        let rows = (text + "\n").split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, raw) in rows.enumerated() {
            let row = TextDecoding.trimmed(raw)
            guard !row.hasPrefix("#"), !row.hasPrefix(";") else { continue }
            if pending.isEmpty { firstLine = index + 1 }
            pending += row.hasSuffix("\\") ? row.dropLast() + " " : row
            guard !row.hasSuffix("\\") else { continue }
            if pending.hasPrefix("[") {
                section = pending.dropFirst().prefix { $0 != "]" }.lowercased()
            } else if let equals = pending.firstIndex(of: "=") {
                var value = TextDecoding.trimmed(pending[equals...].dropFirst())
                if value.count > 1, value.first == value.last, ["\"", "'"].contains(value.first) {
                    value = String(value.dropFirst().dropLast())
                }
                let key = TextDecoding.trimmed(pending[..<equals])
                entries.append(Entry(section: section, key: key, value: value, line: firstLine))
            }
            pending = ""
        }
        return entries
    }
}
