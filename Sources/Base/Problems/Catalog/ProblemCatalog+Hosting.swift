extension ProblemCatalog {
    static let hosting = Section(
        title: "Hosted content",
        codes: [])
}
