import Glibc

/// The operations of prctl(2), which Swift does not import because it is variadic.
enum ProcessControl: Int32 {
    case setParentDeathSignal = 1
    case getParentDeathSignal = 2
    case setName = 15
    case getName = 16
    case setSecureBits = 28
    case ambientCapabilities = 47

    /// Returns -1 if the call fails.
    @discardableResult
    func call(_ first: UInt, _ second: UInt = 0) -> Int32 {
        typealias Function = @convention(c) (Int32, UInt, UInt, UInt, UInt) -> Int32
        guard let prctl = dlsym(nil, "prctl") else { return -1 }
        return unsafeBitCast(prctl, to: Function.self)(rawValue, first, second, 0, 0)
    }

    func call(_ pointer: UnsafeRawPointer?) { call(UInt(bitPattern: pointer)) }
}
