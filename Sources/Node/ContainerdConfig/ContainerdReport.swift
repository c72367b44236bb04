import FoundationEssentials
import Glibc
import Support

/// The result of configuring containerd. A pod's init container passes it to the node, whose user may not be allowed to
/// read containerd's configuration.
package struct ContainerdReport: Sendable, Codable {
    package var hostsDirectory: String
    /// The pause image, if containerd's configuration names one.
    package var sandboxImage: String?
    /// The reasons why pulls bypass the node, each with its remedy.
    package var problems: [String] = []

    /// The report in the file that `CONTAINERD_REPORT` names, or nil if that variable is not set.
    package static let current: ContainerdReport? = getenv("CONTAINERD_REPORT").map { variable in
        let path = String(cString: variable)
        do { return try JSONDecoder().decode(ContainerdReport.self, from: Data(TextFile(path).bytes)) } catch
        {
            return ContainerdReport(
                hostsDirectory: "", problems: ["cannot read CONTAINERD_REPORT (\(error)); restart this pod"])
        }
    }

    package func write(to path: String) throws {
        try HostFiles.write(Array(try JSONEncoder().encode(self)), to: path)
    }

    /// Returns the reported problems, or else the files that were added or replaced since. Blocks.
    package func currentProblem() -> String? {
        guard problems.isEmpty else { return problems.joined(separator: ". Also, ") }
        let files = HostsDirectory(hostsDirectory).unmanagedFiles
        guard !files.isEmpty else { return nil }
        return
            "some pulls bypass edgenode, because its mirrors are missing from \(files.joined(separator: ", ")); "
            + "restart this pod to add them"
    }
}
