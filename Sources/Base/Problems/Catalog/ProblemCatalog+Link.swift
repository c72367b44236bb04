extension ProblemCatalog {
    static let link = Section(
        title: "The link to the head office",
        codes: [])
}
