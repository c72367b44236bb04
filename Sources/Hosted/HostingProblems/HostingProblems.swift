import Problems

/// The problems that hosting adds to the catalog.
package enum HostingProblems {
    package static let sections: [ProblemCatalog.Section] = [
        ProblemCatalog.hosting, ProblemCatalog.hostedStore,
    ]
}
