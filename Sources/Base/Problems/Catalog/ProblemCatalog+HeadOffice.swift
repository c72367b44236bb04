extension ProblemCatalog {
    static let headOffice = Section(
        title: "The head office",
        codes: [])
}
