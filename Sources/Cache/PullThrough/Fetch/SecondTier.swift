/// Storage behind the local store, which is asked for a body before its upstream is.
package protocol SecondTier: AnyObject, Sendable {
    /// Returns nil if the tier cannot have the body. The source reports every failure as "not found".
    func source(for request: FetchRequest) -> (any BodySource)?
}
