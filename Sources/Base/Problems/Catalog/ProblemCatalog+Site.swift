extension ProblemCatalog {
    static let site = Section(
        title: "Rollouts and kept images",
        codes: [])
}
