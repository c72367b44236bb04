import GoModule
import Support

/// Rejects bodies that are clearly not module files, above all the pages of captive portals, which answer
/// every request with 200 and HTML.
///
/// It is no stricter than the go command, so unusual files pass.
package enum ModuleFileValidator {
    /// Returns the version in an `.info` response.
    package static func version(in bytes: [UInt8]) -> ModuleVersion? {
        VersionInfo(parsing: bytes).flatMap { try? ModuleVersion($0.version) }
    }

    /// Returns why `bytes` cannot be the content of `resource`, or nil if they can.
    package static func rejectionReason(to bytes: [UInt8], as resource: GoResource) -> String? {
        switch resource.kind {
        case .info, .latest:
            guard let info = VersionInfo(parsing: bytes), !info.version.isEmpty else {
                return "the body is not a JSON object with a Version field"
            }
            if let version = resource.version, info.version != version.text {
                return "the body describes version \(QuotedText(info.version))"
            }
            return nil
        case .mod, .list:
            let text = bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0)
            let first = text.first { $0 != 0x20 && $0 != 0x09 && $0 != 0x0a && $0 != 0x0d }
            if first == UInt8(ascii: "<") { return "the body looks like HTML" }
            if first == UInt8(ascii: "{") { return "the body looks like JSON" }
            return resource.kind == .list || isText(bytes.prefix(1024)) ? nil : "the body is not text"
        case .zip: return nil
        }
    }

    /// Returns false for a body that a server compressed without being asked to, whose checksum would
    /// otherwise be pinned. Comments may contain any bytes.
    private static func isText(_ bytes: ArraySlice<UInt8>) -> Bool {
        bytes.split(separator: UInt8(ascii: "\n")).allSatisfy { line in
            let comment = line.firstRange(of: Array("//".utf8))?.lowerBound ?? line.endIndex
            return !line[..<comment].contains { $0 < 0x09 || 0x0e..<0x20 ~= $0 }
        }
    }
}
