import Support

/// The rules for file names in a module zip (golang.org/x/mod/zip, `CheckZip`).
struct ModuleZipNames {
    /// A file or directory. Each node stores only its own element, because whole paths would take quadratic
    /// space for deep names.
    private struct Node {
        /// An index into `nodes`; -1 at the root.
        let parent: Int
        let element: String
        let isFolder: Bool
    }

    private struct Key: Hashable {
        let parent: Int
        let caseFolded: String
    }

    private let prefix: [UInt8]
    private let limits: ZipLimits
    private var nodes: [Node] = []
    private var seen: [Key: Int] = [:]
    private var folderCount = 0
    /// The directory of the last file that was recorded, with its trailing slash. Most files follow a sibling.
    private var lastFolder: (path: ArraySlice<UInt8>, node: Int) = ([], -1)

    init(module: ModuleIdentity, limits: ZipLimits) {
        self.init(prefix: Array("\(module.description)/".utf8), limits: limits)
    }

    /// - Parameter prefix: the prefix that every name must have.
    init(prefix: [UInt8], limits: ZipLimits) { (self.prefix, self.limits) = (prefix, limits) }

    /// The full name of the module's go.mod in its zip.
    var goModName: [UInt8] { prefix + Array("go.mod".utf8) }

    /// Checks an entry against the rules and against the earlier entries.
    mutating func check(_ name: ArraySlice<UInt8>, unpacked: Int64, into anomalies: inout ZipAnomalies) {
        guard name.starts(with: prefix) else {
            return anomalies.add(ZipAnomaly(.nameOutsideModule, entry: name))
        }
        var path = name.dropFirst(prefix.count)
        let isFolder = path.isEmpty || path.last == UInt8(ascii: "/")
        if isFolder {
            anomalies.add(ZipAnomaly(.directoryEntry, entry: name))
            path = path.dropLast()
            if path.isEmpty { return }
        }
        let (start, parent) =
            path.starts(with: lastFolder.path) ? (lastFolder.path.count, lastFolder.node) : (0, -1)
        let elements = path.dropFirst(start).split(
            separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        for element in elements {
            if let violation = PathElementRules.violation(in: element, kind: .fileName) {
                return anomalies.add(ZipAnomaly(.forbiddenName(reason: violation.description), entry: name))
            }
        }
        if let conflict = insert(elements, below: parent, isFolder: isFolder) {
            return anomalies.add(ZipAnomaly(conflict, entry: name))
        }
        if isFolder { return }
        lastFolder = (path.dropLast(elements[elements.count - 1].count), nodes[nodes.count - 1].parent)
        let isGoMod = path.elementsEqual("go.mod".utf8)
        if path.suffix(6).lazy.map(ASCII.lowercased).elementsEqual("go.mod".utf8),
            path.count == 6 || path.dropLast(6).last == UInt8(ascii: "/"),
            !isGoMod
        {
            anomalies.add(ZipAnomaly(.misplacedGoMod, entry: name))
        }
        if unpacked > limits.rootFileByteCount, isGoMod || path.elementsEqual("LICENSE".utf8) {
            anomalies.add(ZipAnomaly(.rootFileTooLarge, entry: name))
        }
    }

    /// Records a path.
    /// - Returns: the path's conflict with the earlier paths, or nil if there is none.
    private mutating func insert(_ elements: [ArraySlice<UInt8>], below folder: Int, isFolder: Bool)
        -> ZipAnomaly.Kind?
    {
        var parent = folder
        var collides = false
        for (index, bytes) in elements.enumerated() {
            let node = Node(
                parent: parent, element: String(decoding: bytes, as: UTF8.self),
                isFolder: isFolder || index < elements.count - 1)
            let key = Key(parent: parent, caseFolded: Self.fold(node.element))
            if let known = seen[key] {
                let other = nodes[known]
                if other.element != node.element || !other.isFolder || !node.isFolder { collides = true }
                parent = known
                continue
            }
            if collides { break }
            if node.isFolder {
                guard folderCount < limits.folderCount else {
                    return .forbiddenName(reason: "the zip has more than \(limits.folderCount) directories")
                }
                folderCount += 1
            }
            parent = nodes.count
            seen[key] = parent
            nodes.append(node)
        }
        return collides ? .collision(with: path(of: parent)) : nil
    }

    private func path(of index: Int) -> String {
        sequence(first: nodes[index]) { $0.parent < 0 ? nil : nodes[$0.parent] }
            .map(\.element).reversed().joined(separator: "/")
    }

    /// Returns the case-folded form of a path.
    private static func fold(_ path: String) -> String {
        if path.utf8.allSatisfy({ $0 < 0x80 }) {
            return String(decoding: path.utf8.map(ASCII.lowercased), as: UTF8.self)
        }
        var folded = String.UnicodeScalarView()
        for scalar in path.unicodeScalars {
            for upper in scalar.properties.uppercaseMapping.unicodeScalars {
                folded.append(contentsOf: upper.properties.lowercaseMapping.unicodeScalars)
            }
        }
        return String(folded)
    }
}
