/// Names the component that owns a set of problems. The case decides which field of the status repeats them as text.
package enum ProblemSource: Sendable, Hashable {
    /// Repeated in `site.problems`.
    case site(String)
    /// Repeated in `keep.problems`.
    case keep
    /// Repeated in the entry of `checks` that has this name.
    case check(String)
    /// Repeated nowhere, unless the code has a field of its own.
    case node(String)
}
