import FoundationEssentials
import NodeConfig
import Problems

/// The state of the drop-in files from which k0s configures containerd (Sources/Node/kubernetes.md#k0s).
///
/// No file suits both k0s 1.35 and 1.36, and 1.36 does not start beside one in the older format. The files therefore belong
/// to the administrator, and are only read.
struct K0sSettings {
    /// The file that the sidecar of release 0.5.0 wrote.
    private static let generatedName = "edgenode.toml"
    /// k0s stops containerd 3 seconds after the last change of a drop-in file.
    private static let restartDelay: TimeInterval = 10

    /// The configuration file that k0s generates.
    private let path: String
    /// The format of that file: 2 up to k0s 1.35, and 3 from 1.36 on.
    private let version: Int
    /// The last drop-in file that sets `config_path` in the format of this k0s version.
    private var effectiveFile: String?
    /// The last drop-in file that sets it in the other format.
    private var ignoredFile: String?
    /// The drop-in files that set it and that k0s 1.36 rejects.
    private var outdatedFiles: [String] = []

    init(path: String, version: Int) {
        self.path = path
        self.version = version
    }

    /// Whether k0s generated this configuration file. Otherwise, it ignores the drop-in files.
    static func isManaged(_ configuration: [UInt8]) -> Bool {
        configuration.split(separator: UInt8(ascii: "\n")).contains {
            $0.elementsEqual("# k0s_managed=true".utf8)
        }
    }

    private var mergesDropIns: Bool { version < 3 }
    /// The directory of the drop-in files.
    var directory: String { path[..<(path.lastIndex(of: "/") ?? path.startIndex)] + "/containerd.d" }

    mutating func add(dropIn root: [String: TOMLNode], from file: String) {
        func plugin(_ version: Int) -> TOMLNode? { root["plugins"]?.members[DaemonConfig.plugin(version)] }
        let formats = [2, 3].filter { plugin($0)?.members["registry"]?.members["config_path"] != nil }
        guard !formats.isEmpty else { return }
        if formats.contains(mergesDropIns ? 2 : 3) { effectiveFile = file } else { ignoredFile = file }
        var declared = 3
        if case .integer(let number) = root["version"]?.value { declared = number }
        if declared < 3 || plugin(2) != nil { outdatedFiles.append(file) }
    }

    /// Returns the lines that make containerd read `hostsDirectory`.
    func missingLines(for hostsDirectory: String) -> Problem {
        let isConvertedEarly = mergesDropIns && effectiveFile == nil && ignoredFile != nil
        return Problem(
            isConvertedEarly ? .containerdDropInIgnored : .containerdDropInMissing,
            subject: effectiveFile ?? ignoredFile ?? directory + "/registry.toml",
            ["version": "\(version)", "plugin": DaemonConfig.plugin(version), "directory": hostsDirectory])
    }

    /// The files that need a conversion. Before 1.36, the administrator's own files are as k0s requires them.
    var conversions: [Problem] {
        outdatedFiles.filter { !mergesDropIns || $0.hasSuffix("/" + Self.generatedName) }.map {
            Problem(.containerdDropInOutdated, subject: $0)
        }
    }

    /// Returns a problem while containerd still runs without the `config_path` of the drop-in files. It blocks.
    func pendingRestart() -> Problem? {
        guard let effectiveFile, let written = HostFiles.modificationTime(effectiveFile),
            let generated = HostFiles.modificationTime(path), generated < written
        else { return nil }
        // Up to 1.35, k0s generates its file again before each restart. Later versions leave no trace of one. A time in
        // the future means that the clock was set back, so the order of the two files is unknown.
        let age = Date.now.timeIntervalSince(written)
        guard age > -Self.restartDelay, mergesDropIns || age < Self.restartDelay else { return nil }
        return Problem(.containerdPathPending, subject: effectiveFile)
    }
}
