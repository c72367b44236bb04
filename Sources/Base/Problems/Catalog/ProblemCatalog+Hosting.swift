extension ProblemCatalog {
    package static let hosting = Section(
        title: "Hosted content",
        codes: [])
}
