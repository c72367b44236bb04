import GoModule
import OCI
import Routing
import Support
import Workloads

/// Translates the names that users write into patterns over reference names.
package struct PinPattern: Sendable {
    /// The node's registries, whose aliases and rewrite rules apply.
    package let directory: RegistryDirectory
    private let registries: Set<RegistryHost>
    /// False until a parent has sent its names.
    private let knowsNames: Bool
    /// Modules that are published to this node.
    package let publishedModules: [HostedModules]

    package init(_ directory: RegistryDirectory, knowsNames: Bool, publishedModules: [HostedModules]) {
        (self.directory, registries) = (directory, directory.names)
        (self.knowsNames, self.publishedModules) = (knowsNames, publishedModules)
    }

    /// The prefixes of reference names, as `edgenode pins` shows them.
    private static let prefixes = ["go/", "sumdb/", "oci/"]

    /// - Throws: `CommandFailure.usage` for an image with an invalid name or an unknown registry.
    package func parse(_ subject: String) throws(CommandFailure) -> String {
        let subject = TextDecoding.word(subject)
        // These prefixes are unambiguous: a module path's first element has a dot, and no registry has such a
        // name.
        if Self.prefixes.contains(where: { subject.hasPrefix($0) }) { return subject }
        switch self.subject(subject) {
        case .module(let module): return Self.module(module)
        case .image(let image): return try self.image(image)
        }
    }

    package func subject(_ text: String) -> ContentSelector {
        // xargs passes on the carriage returns of a list written on Windows.
        let name = TextDecoding.word(text)
        // On port 443, a hosted image without a tag has the form of a module path.
        if !name.contains("@"), (try? directory.removingHost(from: name)) != nil { return .image(name) }
        return ContentSelector(name, registries: registries)
    }

    package func parse(_ subjects: [String]) throws(CommandFailure) -> [String] { try subjects.map(parse) }

    /// Like `parse`, with additional validation for new pins.
    /// - Throws: `CommandFailure.usage`, also for a name under which no module can be stored.
    package func parseNew(_ argument: String) throws(CommandFailure) -> String {
        let pattern = try parse(argument)
        guard !argument.contains("*"), !Self.prefixes.contains(where: { argument.hasPrefix($0) }) else {
            return pattern
        }
        if SelectorFile.exists(argument) {
            throw CommandFailure(
                .usage,
                "\(argument) is a file or directory; to pin the content it lists, run: edgenode warm --pin \(argument)"
            )
        }
        guard case .module(let module) = subject(argument) else { return pattern }
        let parts = module.split(separator: "@", maxSplits: 1)
        if parts.count == 2, parts[1].first != "v" || parts[1].dropFirst().first?.isNumber != true {
            throw CommandFailure(
                .usage,
                "\(parts[1]) is not a version; to resolve and pin it, run: edgenode warm --pin \(argument)")
        }
        _ = try CommandFailure.wrapping(.usage) { try ModulePath(String(parts.first ?? "")) }
        return pattern
    }

    private static func module(_ subject: String) -> String {
        if let at = subject.lastIndex(of: "@") {
            let version = subject[subject.index(after: at)...]
            // The dot keeps v1.2.3 from matching v1.2.30.
            return version.isEmpty || version.hasSuffix("*") ? "go/\(subject)*" : "go/\(subject).*"
        }
        return subject.hasSuffix("*") ? "go/\(subject)" : "go/\(subject)@*"
    }

    /// Returns the reference name of the tag or digest. Pinning it also keeps the content that it lists, so
    /// no wildcard is needed.
    private func image(_ text: String) throws(CommandFailure) -> String {
        if text.contains("*") { return try pattern(text) }
        let image = try reference(text)
        return image.repository.referenceName(of: image.manifest).text
    }

    /// Drops the DNS name of the hosted registries from a name or a pattern, because stored names lack it.
    package func withoutHost(_ text: String) -> String {
        (try? directory.removingHost(from: text.removing(prefix: "oci:") ?? text)) ?? text
    }

    /// Parses an image name as written, without applying aliases and rewrites.
    package func written(_ text: String) throws(CommandFailure) -> ImageReference {
        do throws(RegistryNameError) { return try directory.image(parsing: text) } catch {
            throw CommandFailure(.usage, "\(error); expected an image such as docker.io/library/nginx:1.27")
        }
    }

    /// Returns the canonical name under which an image is stored.
    package func reference(_ text: String) throws(CommandFailure) -> ImageReference {
        let image = try written(text)
        if !knowsNames, text.contains("/"), !text.hasPrefix("library/"), !directory.namesRegistry(text) {
            throw CommandFailure(
                .unavailable,
                "\(text): this node cannot tell yet whether this image is hosted by its parent or by Docker Hub; start the node and let it reach its "
                    + "parent, or specify docker.io/\(text) for the Docker Hub image")
        }
        do throws(RegistryDirectoryError) { return try directory.canonical(image).image } catch {
            // Leave it to the node to explain why it does not serve the image.
            if case .elsewhere = error { return image }
            if case .unknown = error, let name = clientName(for: String(text.drop { $0 != "/" }.dropFirst()))
            {
                throw CommandFailure(.usage, "\(error). For the hosted image, write \(name)")
            }
            throw CommandFailure(.usage, "\(error)")
        }
    }

    /// Checks that container clients resolve a name from a manifest as this node does.
    /// - Parameter isStrict: whether a mismatch is an error if there is a name to use instead.
    /// - Returns: a warning if they do not.
    package func checkClientName(of line: SelectorFile.Line, isStrict: Bool) throws(CommandFailure)
        -> SourceWarning?
    {
        guard line.isForClients, case .image(let text) = subject(line.name), let registry = text.firstSegment,
            directory.shortNames.contains(registry)
        else { return nil }
        let problem =
            "clients read \(text) as the Docker Hub image docker.io/\(text), not as an image of the registry \"\(registry)\""
        let location = line.location.map { "\($0): " } ?? ""
        guard let name = clientName(for: text) else {
            return SourceWarning(
                .remark,
                "\(location)\(problem); set registry.hosts = [\"HOST:PORT\"] on the node that has this registry, and write HOST:PORT/\(text)"
            )
        }
        // A chart may put a registry before an inferred name.
        if isStrict, !line.isInferred { throw CommandFailure(.badData, "\(problem); write \(name)") }
        return SourceWarning(.remark, "\(location)\(problem); write \(name)")
    }

    /// Returns the name that clients need for an image whose registry has a short name, if there is one.
    private func clientName(for text: String) -> String? {
        guard let first = text.firstSegment, directory.shortNames.contains(first) else { return nil }
        if let host = try? directory.known(String(first)).host, !host.isShort {
            return host.text + text.dropFirst(first.count)
        }
        return directory.hosts.first.map { "\($0)/\(text)" }
    }

    /// Returns a pattern over the store's reference names, which consist of registry, full repository and
    /// tag.
    private func pattern(_ text: String) throws(CommandFailure) -> String {
        if let colon = text.lastIndex(of: ":"), !text[colon...].contains("/"), !text[..<colon].contains("*") {
            // The tag is used verbatim, so it may contain a `*`.
            let image = try reference(String(text[..<colon]))
            return "oci/\(image.repository)\(text[colon...])"
        }
        guard directory.namesRegistry(text) else {
            throw CommandFailure(
                .usage, "\(text): a pattern must begin with a registry, such as docker.io/library/*")
        }
        return try CommandFailure.wrapping(.usage) { "oci/\(try directory.removingHost(from: text) ?? text)" }
    }
}
