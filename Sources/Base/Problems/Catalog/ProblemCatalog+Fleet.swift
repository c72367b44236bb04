extension ProblemCatalog {
    static let fleet = Section(
        title: "What the head office observes",
        codes: [])
}
