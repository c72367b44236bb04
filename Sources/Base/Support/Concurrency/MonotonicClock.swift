/// A clock for timeouts and backoff: `ContinuousClock` in production, a manually advanced clock in tests.
///
/// Unlike `any Clock`, its instants have a concrete type, so they can be stored and compared.
package protocol MonotonicClock: Clock where Instant == ContinuousClock.Instant {}

extension ContinuousClock: MonotonicClock {}
