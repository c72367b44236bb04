/// The `[audit]` section.
package struct AuditSettings: Sendable, Equatable {
    /// An absolute path, or a path relative to the data directory; nil disables the audit log.
    package var file: String? = "audit.log"
    package var maxSize: Int64 = 64 << 20
    /// The number of rotated files to keep in addition to the current one.
    package var keep = 8
}

extension AuditSettings: KeyedSection {
    package static let tableName = "audit"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("file", \.file, .optionalString, on: .restart),
            SectionKey("max_size", \.maxSize, .size(4096...(1 << 40)), on: .restart),
            SectionKey("keep", \.keep, .integer(0...1000), on: .restart),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }

    package static func reportName(of key: SectionKey<Self>) -> String { tableName }
}
