/// Something in a source that a command leaves out, or that clients read differently.
package struct SourceWarning: Sendable, Hashable {
    package enum Kind: Sendable {
        /// An image is left out, or files that name images.
        case skipped
        /// Nothing shows that an image is left out, but it cannot be ruled out.
        case doubt
        /// An image is built or loaded on the machine that runs it, so no registry has it.
        case local
        /// Nothing is left out.
        case remark
    }

    package var kind: Kind
    /// The message, which begins with the file and the line if they are known.
    package let text: String
    /// The image or repository that is left out, unless another source names it.
    package let image: String?

    package init(_ kind: Kind, _ text: String, image: String? = nil) {
        self.kind = kind
        self.text = text
        self.image = image
    }
}
