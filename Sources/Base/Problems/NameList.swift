extension Collection<String> {
    /// Returns the first names and the number of the others, such as `a, b and 3 more`, for the fact of a problem.
    package func abbreviatedList(limit: Int) -> String {
        let first = prefix(limit).joined(separator: ", ")
        return count > limit ? "\(first) and \(count - limit) more" : first
    }
}
