import Synchronization

/// The codes of problems. Each file in `Catalog` declares one section, and hosting and the fleet add theirs.
package enum ProblemCatalog {
    package struct Section: Sendable {
        package let title: String
        /// What `edgenode doctor` lists the section's problems under.
        package let topic: String
        package let codes: [ProblemCode]

        package init(title: String, topic: String = "node", codes: [ProblemCode]) {
            self.title = title
            self.topic = topic
            self.codes = codes
        }
    }

    package static let ofCache: [Section] = [
        node, machine, access, cluster, kubernetes, keep, localClients, clientNodes, hostedHealth,
        enrolledSite,
    ]

    private static let added = Mutex<[Section]>([])
    private static let byName = Mutex<[String: ProblemCode]>([:])

    /// The sections of this program.
    package static var sections: [Section] { ofCache + added.withLock { $0 } }

    /// Sets the sections of the layers above the cache.
    package static func install(_ sections: [Section]) { added.withLock { $0 = sections } }

    /// Finds the codes of `sections`, and any other that this process has used.
    package static func code(named name: String) -> ProblemCode? {
        // A code registers itself when it is first read.
        _ = ofCache
        return byName.withLock { $0[name] }
    }

    static func register(_ code: ProblemCode) { byName.withLock { $0[code.name] = code } }
}
