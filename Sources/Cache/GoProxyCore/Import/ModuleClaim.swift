import ChunkStore
import GoModule

import struct FoundationEssentials.Date

/// The metadata that an import's source claims for a module file.
package struct ModuleClaim: Sendable {
    package var origin: Origin
    package var learned: Date
    package var checked: Date
    package var validator: String?
    /// The file's checksum, if the source states one.
    package var h1: String?
    package var verified: Verification
    package var access: Visibility
    /// Whether the claim was signed by a key that the operator trusts. Such a claim is accepted unless local
    /// data contradicts it.
    package var isTrusted: Bool

    /// Creates the claim of a trusted signer.
    package init(trusting reference: Reference) {
        origin = reference.origin
        learned = reference.learned
        checked = reference.checked
        validator = reference.validator
        h1 = reference.h1
        verified = reference.verified
        access = reference.access
        isTrusted = true
    }

    /// Creates the claim for an unsigned file.
    /// - Parameters:
    ///   - h1: the checksum that accompanied the file.
    ///   - access: the visibility that the operator specified.
    package init(from origin: Origin, at now: Date, h1: String? = nil, access: Visibility) {
        self.origin = origin
        learned = now
        checked = now
        self.h1 = h1
        verified = .unverified
        self.access = access
        isTrusted = false
    }
}

/// The outcome of importing a module file.
package enum ModuleImportOutcome: Sendable, Equatable {
    /// The file was stored.
    case stored(Verification)
    /// The file, or one with the same checksum, was already cached.
    case cached
    /// The file was stored, and its checksum was pinned for verifying later copies.
    case pinned
}

/// The reason why a module file was rejected.
package struct ModuleImportError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ file: ModuleFile, _ reason: String) { description = "\(file.name): \(reason)" }
}
