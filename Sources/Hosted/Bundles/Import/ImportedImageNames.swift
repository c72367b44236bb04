import OCI
import Routing

/// Determines the names under which the images of a layout or an archive are imported.
struct ImportedImageNames: Sendable {
    /// The annotation with the full image name, which containerd and Docker write.
    static let fullName = "io.containerd.image.name"
    /// The annotation with a tag or a full name (OCI image specification 1.1, "Pre-Defined Annotation Keys").
    static let refName = "org.opencontainers.image.ref.name"

    /// The value of `--as`.
    let given: String?
    /// The number of images in the source.
    let count: Int
    /// The node's registries, whose aliases and rewrite rules apply.
    let registries: RegistryDirectory

    /// Returns the repository and tag under which pulls look up an image.
    /// - Parameters:
    ///   - full: the full name in the source.
    ///   - ref: the source's reference name, which is a tag or a full name.
    ///   - shown: the name to use in error messages.
    /// - Throws: `ImageImportError` with the remedy.
    func name(full: String?, ref: String?, shown: String) throws(ImageImportError) -> ImageReference {
        let written = try written(full: full, ref: ref, shown: shown)
        do throws(RegistryDirectoryError) { return try registries.stored(written) } catch {
            throw ImageImportError("\(shown): \(error)")
        }
    }

    private func written(
        full: String?, ref: String?, shown: String
    ) throws(ImageImportError) -> ImageReference {
        let full = full ?? ref.flatMap { Self.isName($0) ? $0 : nil }
        do throws(RegistryNameError) {
            guard let given else {
                if let full { return Self.tagged(try ImageReference(parsing: full)) }
                throw RegistryNameError.repository(ref ?? "")
            }
            let name = try ImageReference(parsing: given)
            guard !Self.hasTag(given) else {
                if count == 1 { return Self.tagged(name) }
                throw RegistryNameError.tag(given)
            }
            // Combine the source's tag with the repository from `--as`.
            if let full {
                return ImageReference(
                    name.repository, tag: try ImageReference(parsing: full).tag, digest: nil)
            }
            guard let ref else { return Self.tagged(name) }
            return ImageReference(name.repository, tag: try Tag(ref), digest: nil)
        } catch {
            throw ImageImportError(message(for: error, shown: shown, ref: ref))
        }
    }

    private func message(for error: RegistryNameError, shown: String, ref: String?) -> String {
        if given == nil {
            return "\(shown): the imported archive or directory does not name this image"
                + (ref.map { " (only \($0.debugDescription))" } ?? "") + "; specify --as NAME[:TAG]"
        }
        if count > 1, case .tag(given) = error {
            return "\(shown): the imported archive or directory contains \(count) images, "
                + "so --as must be a repository without a tag"
        }
        return "\(shown): \(error)"
    }

    /// Drops the digest from a name, because the content determines the digest.
    private static func tagged(_ name: ImageReference) -> ImageReference {
        ImageReference(name.repository, tag: name.tag, digest: nil)
    }

    private static func isName(_ text: String) -> Bool { text.contains("/") || text.contains(":") }

    private static func hasTag(_ text: String) -> Bool {
        text.contains("@") || (text.split(separator: "/").last?.contains(":") ?? false)
    }
}
