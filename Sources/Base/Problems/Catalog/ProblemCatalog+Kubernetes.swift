extension ProblemCatalog {
    static let kubernetes = Section(
        title: "Clusters and Kubernetes",
        codes: [])
}
