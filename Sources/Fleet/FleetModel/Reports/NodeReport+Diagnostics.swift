extension NodeReport {
    private static let indirectTag = ReportSections.Tag(2)

    /// Whether an enrolled node reports only through other nodes. The others leave the section out, to save traffic.
    package var isIndirect: Bool {
        get { sections?[Self.indirectTag] != nil }
        set { sections?[Self.indirectTag] = newValue ? [] : nil }
    }
}
