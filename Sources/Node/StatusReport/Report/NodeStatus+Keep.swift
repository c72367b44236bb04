extension NodeStatus {
    /// The images that `[keep]` protects.
    package struct Keep: Sendable, Codable, Equatable {
        /// Nil until all sources have been read.
        package var inUse: Int?
        package var stored: Int
        /// The first of `problems`, which is all that older releases send and read.
        package var problem: String?
        package var problems: [String]?
        /// The images that were imported into the container runtime and cannot be fetched. `inUse` excludes them.
        package var imported: Int?

        package init(inUse: Int?, stored: Int, problems: [String], imported: Int? = nil) {
            (self.inUse, self.stored, self.imported) = (inUse, stored, imported)
            (self.problem, self.problems) = (problems.first, problems)
        }

        package var summary: String {
            let count = imported ?? 0
            let note = count > 0 ? "; \(count) imported into the container runtime cannot be kept" : ""
            return inUse.map { "\(stored) of \($0) images in use are stored\(note)" }
                ?? "the images in use are not known yet"
        }
    }
}
