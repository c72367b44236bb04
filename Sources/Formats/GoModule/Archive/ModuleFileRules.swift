import Support

/// Selects the files of a directory that belong in a module's zip (golang.org/ref/mod, "Module zip files"):
/// only regular files, without nested modules and vendored packages.
package enum ModuleFileRules {
    package enum Kind: Sendable {
        case file
        case link
        /// Any other type, such as a submodule or a socket.
        case other
    }

    package struct File: Sendable {
        /// The slash-separated path relative to the module's directory.
        package var name: [UInt8]
        package var kind: Kind

        package init(name: [UInt8], kind: Kind) {
            self.name = name
            self.kind = kind
        }

    }

    /// The reason why a directory cannot be packed as a module zip.
    package struct Refusal: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    private static let goMod = Array("go.mod".utf8)
    private static let vendor = Array("vendor/".utf8)

    /// Returns the names of the files that belong in the zip, in the given order.
    /// - Parameter goMod: the module's own go.mod, if it has one.
    /// - Throws: `Refusal` for the first file whose name is not allowed in a module.
    package static func members(of files: [File], goMod: [UInt8]?) throws(Refusal) -> [[UInt8]] {
        let isNew = isOfGo124(goMod)
        var others: Set<[UInt8]> = []
        for file in files where file.kind == .file {
            let folder = Self.folder(of: file.name)
            let base = file.name[folder.count...]
            if !folder.isEmpty, base.map(ASCII.lowercased) == Self.goMod { others.insert(Array(folder)) }
        }
        var names = ModuleZipNames(prefix: [], limits: .module)
        var members: [[UInt8]] = []
        for file in files {
            let name = file.name
            guard !isVendored(name, isNew), !isBelow(others, name),
                !name.elementsEqual(".hg_archival.txt".utf8)
            else {
                continue
            }
            var anomalies = ZipAnomalies()
            names.check(name[...], unpacked: 0, into: &anomalies)
            let anomaly = anomalies.kept.first { anomaly in
                // A symbolic link with that name is omitted like any other link.
                if case .misplacedGoMod = anomaly.kind { name.count == 6 } else { true }
            }
            if let anomaly { throw Refusal(description: "\(anomaly)") }
            if file.kind == .file { members.append(name) }
        }
        return members
    }

    /// Returns the directory of `name` with a trailing slash; empty for the root.
    private static func folder(of name: [UInt8]) -> ArraySlice<UInt8> {
        name.lastIndex(of: UInt8(ascii: "/")).map { name[...$0] } ?? []
    }

    private static func isBelow(_ folders: Set<[UInt8]>, _ name: [UInt8]) -> Bool {
        guard !folders.isEmpty else { return false }
        return name.indices.contains { name[$0] == UInt8(ascii: "/") && folders.contains(Array(name[...$0])) }
    }

    /// Go 1.24 corrected the definition of a vendored package. The correction applies only to modules that
    /// require Go 1.24 or later, so that older modules keep their checksums.
    private static func isVendored(_ name: [UInt8], _ isNew: Bool) -> Bool {
        if isNew, name.elementsEqual("vendor/modules.txt".utf8) { return true }
        let start: Int
        if name.starts(with: vendor) {
            start = vendor.count
        } else if let found = name.indices.first(where: {
            name[$0] == UInt8(ascii: "/") && name[($0 + 1)...].starts(with: vendor)
        }) {
            start = (isNew ? found : 0) + vendor.count + 1
        } else {
            return false
        }
        return name[start...].contains(UInt8(ascii: "/"))
    }

    private static func isOfGo124(_ goMod: [UInt8]?) -> Bool {
        let file = goMod.flatMap {
            try? GoModFile(parsing: String(decoding: $0, as: UTF8.self), isDependency: true)
        }
        let numbers = (file?.goVersion ?? "").split(separator: ".").map { $0.prefix(while: \.isNumber) }
        guard let major = numbers.first.flatMap({ Int($0) }) else { return false }
        return major > 1 || major == 1 && numbers.count > 1 && Int(numbers[1]).map { $0 >= 24 } ?? false
    }
}
