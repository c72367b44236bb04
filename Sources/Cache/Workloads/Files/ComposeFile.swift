/// The dependencies of a compose file on other files.
package struct ComposeFile {
    /// The paths below `include`.
    package let includes: [String]
    /// Whether an image comes from another file, through `include` or `extends`.
    package let needsOtherFiles: Bool

    /// Returns nil if the text is not a compose file.
    package init?(_ text: String, named name: String) {
        guard text.contains("include") || text.contains("extends"),
            let root = YAMLParser.firstMapping(in: text), root["kind"] == nil,
            root["services"]?.mapping != nil || name.contains("compose")
        else { return nil }
        let entries = root["include"]?.sequence ?? []
        includes = entries.map { $0["path"] ?? $0 }.flatMap { $0.sequence ?? [$0] }.compactMap(\.scalar)
        let services = root["services"]?.mergedEntries.map(\.value) ?? []
        needsOtherFiles =
            !entries.isEmpty
            || services.contains { $0[merged: "image"] == nil && $0[merged: "extends"]?["file"] != nil }
    }
}
