/// Lists the first names, followed by the number of the others.
package func abridged(_ names: [String], to limit: Int) -> String {
    names.prefix(limit).joined(separator: ", ")
        + (names.count > limit ? " and \(names.count - limit) more" : "")
}
