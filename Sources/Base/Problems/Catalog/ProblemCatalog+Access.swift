extension ProblemCatalog {
    static let access = Section(
        title: "Access and verification",
        codes: [])
}
