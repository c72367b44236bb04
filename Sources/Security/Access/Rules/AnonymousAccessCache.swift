import Support
import Synchronization

/// Caches which locations (a repository, or a repository at one endpoint) recently allowed anonymous access
/// and which did not.
///
/// The cache is bounded and in memory only. A dropped entry is queried again.
package final class AnonymousAccessCache<Location: Hashable & Sendable>: Sendable {
    private let lifetimes: (public: Duration, private: Duration)
    private let classes = Mutex(ExpiringCache<Location, Visibility>(limit: 8192))

    /// - Parameters:
    ///   - publicFor: how long a location is assumed to stay public.
    ///   - privateFor: how long a location is assumed to stay private.
    package init(publicFor: Duration, privateFor: Duration) { lifetimes = (publicFor, privateFor) }

    /// The visibility of a location, or nil if it is unknown.
    package subscript(location: Location) -> Visibility? {
        get { classes.withLock { $0.value(for: location, now: .now) } }
        set {
            classes.withLock { classes in
                guard let newValue else { return classes.remove(location) }
                let lifetime = newValue == .public ? lifetimes.public : lifetimes.private
                classes.set(newValue, for: location, until: .now + lifetime)
            }
        }
    }
}
