import OCI

/// Recognizes the names of images in free text, such as an argument, a variable's value or an embedded file.
///
/// The form of a word decides. Its key matters only if the form is ambiguous: `redis:7` may also be a host and a port.
struct ImageText {
    private static let separators = Set(" \t\r\"'`,;[]{}()<>|\\".utf8)
    private static let lengthLimit = 512
    private static let settingWords = ["pull", "policy", "secret", "credential", "password", "token"]
    private static let literals: Set = ["null", "true", "false", "yes", "no", "none", "auto"]
    /// These follow a name and a colon in Kubernetes taints and in mounts.
    private static let otherTags: Set = ["NoSchedule", "PreferNoSchedule", "NoExecute", "ro", "rw", "z", "Z"]

    private(set) var images: [WorkloadFile.Image] = []
    private(set) var warnings: [WorkloadFile.Problem] = []

    /// - Parameters:
    ///   - key: the name of the field, variable or option that has this text as its value.
    ///   - line: the line on which the text begins.
    init(_ text: String, key: String, line: Int) {
        let rows = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (index, row) in rows.enumerated() {
            guard row.first(where: { $0 != UInt8(ascii: " ") }) != UInt8(ascii: "#") else { continue }
            search(Substring(row), key: key, line: line + index)
        }
    }

    /// Returns whether a key suggests that its value is an image.
    static func isImageKey(_ key: String) -> Bool {
        let key = key.lowercased()
        return key.hasSuffix("image") || key.contains("image") && !settingWords.contains { key.contains($0) }
    }

    /// Returns a warning about a value that is not a complete name. The value is left out unless it has the form of
    /// a repository, because it may be a secret.
    static func incomplete(_ value: String, key: String, line: Int) -> WorkloadFile.Problem {
        let isRepository = value.contains("/") && (try? ImageReference(parsing: value)) != nil
        let subject = isRepository ? value : String(key.prefix(80)).debugDescription
        let isImage = isRepository || ["image", "images"].contains(where: key.lowercased().hasSuffix)
        return WorkloadFile.Problem(
            line: line,
            reason: "skipped \(subject); if it names an image, add the image with its tag as another source",
            kind: isImage ? .skipped : .doubt, image: value)
    }

    private mutating func search(_ row: Substring, key: String, line: Int) {
        guard row.utf8.contains(where: ":=-".utf8.contains) || Self.isImageKey(key) else { return }
        // The key of the next word, as after `--image`, `image:` and JSON's `"image":`.
        var nextKey: String?
        var isFirst = true
        for bytes in row.replacing("\":", with: ": ").utf8.split(whereSeparator: Self.separators.contains) {
            let parts = String(Substring(bytes)).split(separator: "=", omittingEmptySubsequences: false)
            guard let last = parts.last, last != "-" else { continue }
            let ownKey = parts.dropLast().last.map(String.init) ?? nextKey
            nextKey = nil
            if last.isEmpty {
                nextKey = ownKey
            } else if last.hasSuffix(":") {
                nextKey = String(last.dropLast())
            } else if last.hasPrefix("-") {
                nextKey = String(last)
            } else {
                judge(last, key: ownKey ?? key, followsKey: isFirst || ownKey != nil, line: line)
            }
            isFirst = false
        }
        // The parts of the image are on the following lines of an embedded file.
        if let nextKey, row.hasSuffix(":"), ["image", "images"].contains(nextKey) {
            warnings.append(Self.incomplete("", key: nextKey, line: line))
        }
    }

    private mutating func judge(_ word: Substring, key: String, followsKey: Bool, line: Int) {
        guard word.utf8.count <= Self.lengthLimit else { return }
        let scheme = ["docker://", "oci://"].first(where: word.hasPrefix) ?? ""
        let name = String(word.dropFirst(scheme.count))
        let image = try? ImageReference(parsing: name)
        if let image, name.split(separator: "/").last?.contains(":") == true {
            guard Self.isPlausible(image, written: name, key: key) else { return }
            return images.append(WorkloadFile.Image(name: name, line: line, isInferred: true))
        }
        if let variable = name.firstRange(of: ":$"), name[..<variable.lowerBound].contains("/"),
            (try? ImageReference(parsing: String(name[..<variable.lowerBound]))) != nil
        {
            return warnings.append(
                Self.incomplete(String(name[..<variable.lowerBound]), key: key, line: line))
        }
        let isName = image != nil && name.contains(where: \.isLetter) && !Self.literals.contains(name)
        if followsKey, isName || name.contains("$") || name.hasPrefix("."), Self.isImageKey(key) {
            warnings.append(Self.incomplete(name, key: key, line: line))
        }
    }

    /// Judges a word that is a valid name with a tag or a digest.
    private static func isPlausible(_ image: ImageReference, written name: String, key: String) -> Bool {
        if image.digest != nil || isImageKey(key) { return true }
        let tag = image.tag?.description ?? ""
        let first = name.prefix { $0 != "/" }
        guard !otherTags.contains(tag), !first.hasSuffix("kubernetes.io") else { return false }
        if name.contains("/"), ImageReference.isHost(first) { return true }
        // A short name is sent to Docker Hub, so it must not be a password.
        guard !settingWords.contains(where: key.lowercased().contains) else { return false }
        if name.contains("/") { return true }
        // A version distinguishes `busybox:1.36` from a host with its port or its address.
        let numbers = tag.drop { $0 == "v" }.prefix { $0 != "-" }.split(separator: ".")
        let isVersion = (2...3).contains(numbers.count) && numbers.allSatisfy { Int($0) != nil }
        return name.first?.isLetter == true && (isVersion || tag == "latest")
    }
}
