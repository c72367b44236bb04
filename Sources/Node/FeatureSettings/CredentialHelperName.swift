import Support

/// The `NAME` of a program `docker-credential-NAME`.
package enum CredentialHelperName {
    /// Returns whether the text has only letters, digits, `.`, `_` and `-`, so that it names a program and
    /// not a path.
    package static func isValid(_ text: String) -> Bool {
        (1...64).contains(text.utf8.count) && !text.hasPrefix(".")
            && text.utf8.allSatisfy { byte in
                ASCII.isDigit(byte) || (0x41...0x5A).contains(byte) || (0x61...0x7A).contains(byte)
                    || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-")
            }
    }
}
