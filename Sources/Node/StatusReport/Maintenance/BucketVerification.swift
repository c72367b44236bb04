/// The result of verifying a bucket.
package struct BucketVerification: Codable, Sendable, Equatable {
    package var objects = 0
    package var bytes: Int64 = 0
    /// One line for each loss, whether or not it was repaired.
    package var damaged: [String] = []
    /// Why the verification is incomplete, or what needs an operator.
    package var problems: [String] = []

    package init() {}
}
