import Glibc

/// A dedicated thread for blocking work.
// Unchecked: `handle` is written once in `init` and read once in `join`, which the owner calls last.
package final class Thread: @unchecked Sendable {
    private var handle = pthread_t()

    private final class Body {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// - Parameter name: The purpose of the thread, used in the error message.
    /// - Throws: `ThreadError` if the system cannot create another thread.
    package init(name: String, _ run: @escaping @Sendable () -> Void) throws(ThreadError) {
        let body = Unmanaged.passRetained(Body(run))
        let code = pthread_create(
            &handle, nil,
            { argument in
                guard let argument else { return nil }
                let body = Unmanaged<Body>.fromOpaque(argument).takeRetainedValue()
                body.run()
                return nil
            }, body.toOpaque())
        guard code == 0 else {
            body.release()
            throw ThreadError(name: name, code: code)
        }
    }

    /// Runs `body` on a new thread, or on the calling thread if none can be created.
    package static func run(_ body: @escaping @Sendable () -> Void) async {
        await withCheckedContinuation { continuation in
            let work: @Sendable () -> Void = {
                body()
                continuation.resume()
            }
            do { try Thread(name: "store-once", work).detach() } catch { work() }
        }
    }

    /// Releases the thread's resources when its work returns. Call either this or `join`.
    package func detach() { pthread_detach(handle) }

    /// Waits until the thread's work has returned.
    package func join() { pthread_join(handle, nil) }
}
