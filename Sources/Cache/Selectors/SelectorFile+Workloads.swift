import FoundationEssentials
import Glibc
import Support
import Workloads

extension SelectorFile {
    private static let fileLimit = 10_000

    /// Returns the images of a Kubernetes manifest, a compose file or a Dockerfile.
    static func images(in text: String, _ kind: WorkloadFile.Kind, path: String, warnings: inout [String])
        throws(CommandFailure) -> [Line]
    {
        let name = path == "-" ? "standard input" : path
        let environmentFile = Self.path(".env", beside: path)
        var variables = ProcessInfo.processInfo.environment
        if kind == .yaml, text.contains("$"), access(environmentFile, R_OK) == 0 {
            let defaults = Variables.parse(environmentFile: try Self.text(of: environmentFile))
            variables.merge(defaults) { own, _ in own }
        }
        let file = try WorkloadFile(text, kind: kind, named: name, variables: variables)
        warnings += file.warnings
        return file.images.map {
            Line(
                name: "oci:\($0.name)", location: "\(name):\($0.line)", isInferred: $0.isInferred,
                isForClients: true)
        }
    }

    /// Returns the images of all such files in a directory and below it. Hidden entries are skipped,
    /// and symbolic links are followed.
    static func images(below directory: String, warnings: inout [String]) throws(CommandFailure) -> [Line] {
        var (lines, failures, count) = ([Line](), [String](), 0)
        var waiting = [directory.hasSuffix("/") ? directory : directory + "/"]
        var visited: Set<[UInt]> = []
        while let folder = waiting.popLast() {
            var status = stat()
            if stat(folder, &status) == 0, !visited.insert([status.st_dev, status.st_ino]).inserted {
                continue
            }
            guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
                throw CommandFailure(.noInput, "\(folder): the directory cannot be read")
            }
            count += names.count
            guard count <= fileLimit else {
                throw CommandFailure(
                    .usage, "\(directory) has more than \(fileLimit) entries; name a smaller directory")
            }
            for name in names.sorted() where !name.hasPrefix(".") {
                if isDirectory(folder + name) {
                    waiting.append(folder + name + "/")
                } else if let kind = name.hasSuffix(".json") ? .yaml : WorkloadFile.kind(named: name) {
                    do throws(CommandFailure) {
                        let text = try text(of: folder + name)
                        guard !name.hasSuffix(".json") || text.contains("\"apiVersion\"") else { continue }
                        lines += try images(in: text, kind, path: folder + name, warnings: &warnings)
                    } catch { failures.append(error.message) }
                } else if access(folder + name, F_OK) != 0 {
                    warnings.append(
                        "\(folder + name): skipped a symbolic link whose target is missing or inaccessible")
                }
            }
        }
        guard failures.isEmpty else {
            throw CommandFailure(.badData, failures.prefix(20).joined(separator: "\n"))
        }
        return lines
    }

    package static func isDirectory(_ argument: String) -> Bool {
        var status = stat()
        return stat(argument, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}
