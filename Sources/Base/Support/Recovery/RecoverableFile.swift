import Glibc
import Logging

/// A state file as judged against a verified copy of it.
///
/// The file itself has no checksum, because earlier releases, restores and operators write it too, and none of them
/// updates the copy. A file that differs from its copy is therefore taken as a deliberate replacement, unless it is
/// invalid or looks like the copy with a few changed bytes.
package struct RecoverableFile: Sendable {
    package enum Damage: String, Sendable {
        case missing, unreadable, corrupt
    }

    /// The most bytes in which a corrupt file that still parses may differ from its copy. Another key, token or digest
    /// differs in more.
    private static let corruptionLimit = 16

    package let path: String
    /// The content to use, or nil if neither the file nor the copy has any that is valid.
    package var bytes: [UInt8]?
    /// Set if `bytes` come from the copy.
    package private(set) var damage: Damage?

    /// Reads the file. Blocks.
    /// - Parameter isValid: is called only for content that differs from the copy.
    package init(_ path: String, copy: [UInt8]?, isValid: ([UInt8]) -> Bool) {
        self.path = path
        bytes = copy
        var problem: Damage? = .missing
        do {
            if let found = try StateFile(path).read() {
                let isIntact = found == copy || !Self.isCorruption(found, of: copy) && isValid(found)
                if isIntact { bytes = found }
                problem = isIntact ? nil : .corrupt
            }
        } catch {
            problem = .unreadable
        }
        damage = copy == nil ? nil : problem
    }

    /// The content of the copy, if it must be used instead of the file.
    package var recovered: [UInt8]? { damage == nil ? nil : bytes }

    private static func isCorruption(_ found: [UInt8], of copy: [UInt8]?) -> Bool {
        guard let copy, found.count == copy.count else { return false }
        return zip(found, copy).count { $0.0 != $0.1 } <= corruptionLimit
    }

    /// Replaces a damaged file, which is kept as `DamagedFile` describes, and logs the result. Blocks.
    package func repair(logger: Logger?) {
        guard let damage, let bytes else { return }
        do {
            // On a full disk, the damaged file must stay in place: a missing key can mean that it was deleted.
            let file = try AtomicFile(path)
            let code = bytes.withUnsafeBytes { writeAll($0, to: file.descriptor) }
            guard code == 0 else { throw CommandFailure(.cannotCreate, ErrorMessage.system(code)) }
            if damage != .missing { _ = DamagedFile.setAside(path) }
            try file.commit()
            logger?.warning("restored \(path) from its copy, because it was \(damage.rawValue)")
        } catch {
            logger?.error(
                "failed to restore \(path), which is \(damage.rawValue); its copy is used instead",
                metadata: ["reason": "\(error)"])
        }
    }
}
