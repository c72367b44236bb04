import NIOCore
import NIOHTTP1

/// Avoids a crash in Swift's runtime when two threads use a type for the first time.
///
/// For a type such as `Outer<Inner<T>>`, the runtime checks that the class `Inner<T>` has the conformances which `Outer`
/// requires. While another thread is still building the metadata of `T`, `getSuperclassForMaybeIncompleteMetadata`
/// follows the superclass pointer of `Inner`, which is null for a root class. Swift 6.3.1 has this bug.
package enum RuntimeTypes {
    /// Builds the metadata of each such type. Call this before the process starts threads.
    package static func instantiate() {
        // Two connections to an HTTP proxy can start on different event loops at the same moment.
        use(ByteToMessageHandler<HTTPResponseDecoder>.self)
    }

    /// The attributes keep the optimizer from removing the call.
    @inline(never) @_optimize(none)
    private static func use(_ type: Any.Type) {}
}
