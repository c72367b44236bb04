import Glibc

/// The attributes that a new program takes from the thread that calls execve(2), and not from the main thread.
struct ThreadAttributes: Codable, Sendable {
    /// The operations on ambient capabilities.
    private static let isSet: UInt = 1
    private static let raise: UInt = 2

    private var name = [UInt8](repeating: 0, count: 16)
    private var ambientCapabilities: [UInt] = []
    private var parentDeathSignal: Int32 = 0
    private var priority: Int32 = 0

    /// Those of the calling thread.
    static var current: ThreadAttributes {
        var attributes = ThreadAttributes()
        attributes.name.withUnsafeMutableBytes { ProcessControl.getName.call($0.baseAddress) }
        withUnsafeMutableBytes(of: &attributes.parentDeathSignal) {
            ProcessControl.getParentDeathSignal.call($0.baseAddress)
        }
        attributes.ambientCapabilities = (0..<64).filter {
            ProcessControl.ambientCapabilities.call(isSet, $0) == 1
        }
        attributes.priority = getpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0)
        return attributes
    }

    /// Gives them to the calling thread, as far as it has the privileges.
    func apply() {
        for capability in ambientCapabilities {
            ProcessControl.ambientCapabilities.call(Self.raise, capability)
        }
        ProcessControl.setParentDeathSignal.call(UInt(parentDeathSignal))
        setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, priority)
    }

    /// execve(2) names the process after the last part of the path, which is `exe`.
    func applyName() { (name + [0]).withUnsafeBytes { ProcessControl.setName.call($0.baseAddress) } }
}
