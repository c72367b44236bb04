extension ProblemCatalog {
    static let clients = Section(
        title: "Clients",
        codes: [])
}
