/// Distinguishes the node's own reads from those of clients. Only the latter count as use for eviction, age limits and
/// retention.
package enum StoreUse {
    /// Whether the current task's lookups count as use. Detached tasks do not inherit the value.
    @TaskLocal package static var isRecorded = true
    /// Whether the current task needs space to deliver an original, for which deleted originals may be given up.
    @TaskLocal package static var isForOriginal = false

    /// Runs `body` without counting its lookups as use. Content that it adds still starts with the current time.
    package static func unrecorded<Value, Failure>(
        isolation: isolated (any Actor)? = #isolation, _ body: () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        try await $isRecorded.withValue(false) { () -> Result<Value, Failure> in
            do throws(Failure) { return .success(try await body()) } catch { return .failure(error) }
        }.get()
    }
}
