import Glibc

/// The system could not start a thread.
package struct ThreadError: Error, CustomStringConvertible {
    /// The name of the thread.
    package let name: String
    /// The error number from `pthread_create`.
    package let code: Int32

    package var description: String { "cannot start thread \(name): \(String(cString: strerror(code)))" }
}
