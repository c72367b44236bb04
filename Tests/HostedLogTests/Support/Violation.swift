/// An invariant of the simulation or of the fuzzer does not hold.
struct Violation: Error, CustomStringConvertible {
    let description: String

    static func check(_ holds: Bool, _ description: @autoclosure () -> String) throws {
        if !holds { throw Violation(description: description()) }
    }
}
